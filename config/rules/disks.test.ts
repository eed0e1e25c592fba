import { describe } from "bun:test";
import { disk, ruleCases } from "../../test/support/rule-cases.ts";

describe("disks", () =>
  ruleCases([
    [
      "refuses duplicate names",
      `role: single\ndisks: [{name: a, device: ${disk("a")}}, {name: a, device: ${disk("b")}}]\n`,
      "conflict disks[1].name",
    ],
    [
      "lets a disk and a volume share a name",
      `role: single\ndisks: [{name: a, device: ${disk("a")}}]\nluks: [{name: a, device: ${disk("b")}}]\n`,
    ],
    ["refuses a partition", `role: single\ndisks: [{name: a, device: ${disk("a-part1")}}]\n`, "value disks[0].device"],
    ["refuses a RAID array", "role: single\ndisks: [{name: a, device: /dev/md/x}]\n", "value disks[0].device"],
  ]));
