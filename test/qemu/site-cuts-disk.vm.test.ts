// budget: 5400 s
/** Tests adding disks to a node in service while its power is cut. */
import { onTestFinished, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createRawImage } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { runGrowthWithPowerLosses } from "./harness/power-loss-growth.ts";
import { GROWTH, SERIALS } from "./site/gain-disk.ts";

test("a node gains a data disk: no packet is lost, and each power loss leaves either the old or the new state", async () => {
  const directory = mkdtempSync(join(tmpdir(), "corium-site-cuts-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const disks = SERIALS.map((serial) => ({ serial, path: createRawImage(join(directory, serial), 128) }));
  const node = await openSingleVmNode(await getTestImage(), { name: "gain-disk", disks });
  try {
    await runGrowthWithPowerLosses(node, GROWTH);
  } finally {
    await node.close();
  }
}, 5_400_000);
