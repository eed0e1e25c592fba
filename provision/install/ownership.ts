/** Pure functions that determine from its partitions whether a disk holds a Corium installation. */
import type { Disk } from "../../lib/core/disk.ts";
import type { StepIntent } from "../../state/model.ts";
import type { InstallerPartitionStep } from "./model.ts";
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import { stripUuidDashes, derivePartitionUuids } from "../../boot/uuids.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import { UNFINISHED_STATE_PARTITION_NAME } from "./table.ts";

export type DiskInstallState = "installed" | "half-made" | "other";

/**
 * Classifies a disk as installed, partly installed or other. It counts as partly installed only if both the state
 * partition's name and all derived UUIDs match.
 */
export function getDiskInstallState(disk: Disk): DiskInstallState {
  const labels = new Map(disk.partitions.map((partition) => [partition.number, partition.label]));
  const state = SYSTEM_PARTITIONS.find(({ role }) => role === "state");
  const label = labels.get(state?.number ?? 0);
  if (label === state?.name) return "installed";
  if (label !== UNFINISHED_STATE_PARTITION_NAME) return "other";
  const expected = derivePartitionUuids(getDiskInstallationId(disk));
  const isDerived = SYSTEM_PARTITIONS.every(({ role, number }) =>
    disk.partitions.some((found) => found.number === number && found.partUuid?.toLowerCase() === expected[role]),
  );
  return isDerived ? "half-made" : "other";
}

/** Returns a disk's installation id. The result is meaningful only if the disk has Corium's partition table. */
export const getDiskInstallationId = (disk: Disk): string =>
  stripUuidDashes(disk.partitions.find(({ number }) => number === 1)?.partUuid ?? "");

/** Returns the id of an installation that started on this disk in this boot and failed before writing the table. */
export function findPendingInstallationId(disk: Disk, intents: readonly StepIntent[]): string | undefined {
  const intent = intents.find(({ stepId }) => stepId === "install:partition");
  const isForThisDisk =
    intent?.disks.length === 1 && intent.disks.every((identity) => isSameDisk(identity, disk.identity));
  return isForThisDisk ? (intent.step as InstallerPartitionStep).layout.diskGuid : undefined;
}
