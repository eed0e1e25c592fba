/** Damages the partitions of an installed system disk, and finds out which of them a VM wrote to. */
import type { VmDiskOptions } from "../../../sandbox/qemu/options.ts";
import { createQcow2Image, readImageBytes, runHostTool } from "./disk.ts";
import { type GptPartition, readGpt } from "./gpt.ts";

const MIB = 1024 ** 2;

async function partitionOf({ path = "" }: VmDiskOptions, name: string): Promise<GptPartition> {
  const head = `${path}.head`;
  await runHostTool(["qemu-img", "dd", "-O", "raw", `if=${path}`, `of=${head}`, "bs=1M", "count=1"]);
  const found = readGpt((at, length) => readImageBytes(head, at, length), MIB).primary?.find(
    (each) => each.name === name,
  );
  if (found === undefined) throw new Error(`${path} has no ${name}`);
  return found;
}

/** Overwrites the first MiB of each named partition. */
export async function corruptPartitions(disk: VmDiskOptions, ...names: readonly string[]): Promise<void> {
  for (const name of names) {
    const { startBytes } = await partitionOf(disk, name);
    await runHostTool(["qemu-io", "-c", `write -P 0x55 ${startBytes} ${MIB}`, disk.path ?? ""]);
  }
}

/** Puts a new overlay on the disk, so that later writes can be identified. */
export const addOverlay = async (disk: VmDiskOptions): Promise<VmDiskOptions> => ({
  ...disk,
  path: await createQcow2Image(`${disk.path}.over`, { backing: disk.path ?? "" }),
});

async function isWritten(disk: VmDiskOptions, name: string): Promise<boolean> {
  const { startBytes, sizeBytes } = await partitionOf(disk, name);
  const map = await runHostTool(["qemu-img", "map", "--output=json", disk.path ?? ""]);
  return (JSON.parse(map) as readonly { start: number; length: number; depth: number }[]).some(
    ({ start, length, depth }) => depth === 0 && start < startBytes + sizeBytes && start + length > startBytes,
  );
}

/** Lists the slot, state and data partitions that were written since `addOverlay`. */
export const listWrittenPartitions = async (disk: VmDiskOptions): Promise<readonly string[]> => {
  const written: string[] = [];
  for (const name of ["boot-a", "root-a", "boot-b", "root-b", "state", "data"])
    if (await isWritten(disk, `corium-${name}`)) written.push(name);
  return written;
};
