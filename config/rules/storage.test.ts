import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const ha = "cluster: {endpoint: a.example}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: abc}\n";

describe("storage", () =>
  testRuleCases([
    ["accepts sqlite for a single node", "role: single\nstorage: {type: sqlite}\n"],
    ["accepts sqlite for a lone controller+worker", "role: controller+worker\nstorage: {type: sqlite}\n"],
    ["accepts etcd for a single node", "role: single\nstorage: {type: etcd}\n"],
    ["refuses sqlite for a controller", "role: controller\nstorage: {type: sqlite}\n", "conflict storage.type"],
    [
      "refuses sqlite for a joining controller, which would create a separate cluster",
      "role: controller+worker\nstorage: {type: sqlite}\njoin: {tokenFrom: {file: /t}}\n",
      "conflict storage.type",
    ],
    [
      "does not treat join: {} as a joining controller",
      "role: controller+worker\nstorage: {type: sqlite}\njoin: {}\n",
      "missing join",
    ],
    ["refuses sqlite with HA", `role: controller+worker\nstorage: {type: sqlite}\n${ha}`, "conflict storage.type"],
    [
      "does not also report a storage conflict when the role rules out HA",
      `role: single\nstorage: {type: sqlite}\n${ha}`,
      "role ha.enabled",
    ],
  ]));
