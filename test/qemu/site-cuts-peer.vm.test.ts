// budget: 5400 s
/** Tests adding peers to a node in service while its power is cut. */
import { test } from "bun:test";
import { getTestImage } from "./harness/image.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { runGrowthWithPowerLosses } from "./harness/power-loss-growth.ts";
import { GROWTH } from "./site/gain-peer.ts";

test("a hub gains a peer: no packet is lost, and each power loss leaves either the old or the new state", async () => {
  const node = await openSingleVmNode(await getTestImage(), { name: "gain-peer", disks: [] });
  try {
    await runGrowthWithPowerLosses(node, GROWTH);
  } finally {
    await node.close();
  }
}, 5_400_000);
