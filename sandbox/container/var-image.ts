/** Gives a container node filesystems that a test can fill or shut down without harming the host's. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { ContainerNode } from "./node.ts";
import { runProgramOrThrow } from "./process.ts";

const COPY_TIMEOUT_MS = 300_000;

/**
 * Moves the /var of a node that is powered off into an ext4 file, which run-node.sh mounts at each boot. From then on
 * only the node sees these files.
 */
export const moveVarToImage = (node: ContainerNode, sizeMiB: number): Promise<void> =>
  moveToImage(node, "var", sizeMiB);

/** Does the same for the state partition. */
export const moveStateToImage = (node: ContainerNode, sizeMiB: number): Promise<void> =>
  moveToImage(node, "state", sizeMiB);

async function moveToImage(node: ContainerNode, name: "var" | "state", sizeMiB: number): Promise<void> {
  if (node.launcherPid() !== undefined) throw new Error(`${node.name} must be powered off`);
  const directory = join(node.directory, name);
  // As on a data disk, 1 % of the blocks are reserved. On some hosts not even root's daemons may use them.
  const mkfs = ["mkfs.ext4", "-q", "-m", "1", "-d", directory, `${directory}.img`, `${sizeMiB}M`];
  await runProgramOrThrow(mkfs, COPY_TIMEOUT_MS);
  await runProgramOrThrow(["rm", "-rf", directory], COPY_TIMEOUT_MS);
  mkdirSync(directory);
}
