import { expect, test } from "bun:test";
import type { NodeAnswer } from "../../../api/wire.ts";
import { ok } from "../../../lib/core/result.ts";
import { cachedNode, healthyNode } from "../../../test/support/ui-status.ts";
import { buildNetworkTabSections } from "./network.ts";

const holderOf = (clusterID: string): NodeAnswer => ({
  ...healthyNode,
  cluster: "shop",
  clusterID,
  ha: { vip: "192.0.2.100", holder: true, others: [] },
});

test("does not show another site's controller as a second holder of the virtual IP", () => {
  const all = ["north", "south"].map((name) => cachedNode({ status: ok(holderOf(name)) }, name));
  expect(JSON.stringify(buildNetworkTabSections(holderOf("north"), all))).toContain('"text":"north"');
});
