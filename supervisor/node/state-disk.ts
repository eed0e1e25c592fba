/** Room on the partition with the database: without it nothing is recorded, and no change is taken. */
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { readMounts } from "../../disks/read-inventory.ts";

const LEAST_BYTES = 1024 * 1024;

/** What is wrong, in words; nothing where it is no mount of its own or can't be asked. */
export async function fullDisk(host: Host, { stateDir }: Pick<Paths, "stateDir">): Promise<readonly string[]> {
  // Every status checks this, so findmnt is started only when space is low.
  const free = await host.large.freeBytes(stateDir);
  if (free.ok && free.value >= LEAST_BYTES) return [];
  const [mount] = await readMounts(host, [stateDir]);
  if (mount?.availableBytes === undefined || mount.availableBytes >= LEAST_BYTES) return [];
  return [`the disk that holds the state is full, so that nothing can be recorded: make room in ${stateDir}`];
}
