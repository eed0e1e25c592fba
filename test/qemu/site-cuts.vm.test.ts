// budget: 10800 s
/** Tests adding peers and disks to a node in service while its power is cut. */
import { afterAll, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runGrowthWithPowerLosses } from "./harness/power-loss-growth.ts";
import { createRawImage } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import * as disk from "./site/gain-disk.ts";
import * as peer from "./site/gain-peer.ts";

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-site-cuts-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const SUBJECTS = [
  { title: "a hub gains a peer", growth: peer.GROWTH, serials: [] },
  { title: "a node gains a data disk", growth: disk.GROWTH, serials: disk.SERIALS },
];

for (const { title, growth, serials } of SUBJECTS)
  test(`${title}: no packet is lost, and each power loss leaves either the old or the new state`, async () => {
    const disks = serials.map((serial) => ({ serial, path: createRawImage(join(directory, serial), 128) }));
    const node = await openSingleVmNode(image, { name: `gain-${growth.name}`, disks });
    try {
      await runGrowthWithPowerLosses(node, growth);
    } finally {
      await node.close();
    }
  }, 5_400_000);
