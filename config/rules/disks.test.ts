import { describe } from "bun:test";
import { diskByIdPath, testRuleCases } from "../../test/support/rule-cases.ts";

describe("disks", () =>
  testRuleCases([
    [
      "refuses duplicate names",
      `role: single\ndisks: [{name: a, device: ${diskByIdPath("a")}}, {name: a, device: ${diskByIdPath("b")}}]\n`,
      "conflict disks[1].name",
    ],
    [
      "lets a disk and a volume share a name",
      `role: single\ndisks: [{name: a, device: ${diskByIdPath("a")}}]\nluks: [{name: a, device: ${diskByIdPath("b")}}]\n`,
    ],
    [
      "refuses a partition",
      `role: single\ndisks: [{name: a, device: ${diskByIdPath("a-part1")}}]\n`,
      "value disks[0].device",
    ],
    ["refuses a RAID array", "role: single\ndisks: [{name: a, device: /dev/md/x}]\n", "value disks[0].device"],
  ]));
