/** Pure functions that determine from its partitions whether a disk holds a Corium installation. */
import type { Disk } from "../../lib/core/disk.ts";
import type { Intent } from "../../state/model.ts";
import type { PartitionStep } from "./model.ts";
import { PARTITIONS } from "../../boot/layout.ts";
import { bare, partUuidsOf } from "../../boot/uuids.ts";
import { sameDisk } from "../../lib/core/disk.ts";
import { INSTALLING } from "./table.ts";

export type InstallMark = "installed" | "half-made" | "other";

/**
 * Classifies a disk as installed, partly installed or other. It counts as partly installed only if both the state
 * partition's name and all derived UUIDs match.
 */
export function standingOf(disk: Disk): InstallMark {
  const labels = new Map(disk.partitions.map((partition) => [partition.number, partition.label]));
  const state = PARTITIONS.find(({ role }) => role === "state");
  const label = labels.get(state?.number ?? 0);
  if (label === state?.name) return "installed";
  if (label !== INSTALLING) return "other";
  const expected = partUuidsOf(installationOf(disk));
  const isDerived = PARTITIONS.every(({ role, number }) =>
    disk.partitions.some((found) => found.number === number && found.partUuid?.toLowerCase() === expected[role]),
  );
  return isDerived ? "half-made" : "other";
}

/** Returns a disk's installation id. The result is meaningful only if the disk has Corium's partition table. */
export const installationOf = (disk: Disk): string =>
  bare(disk.partitions.find(({ number }) => number === 1)?.partUuid ?? "");

/** Returns the id of an installation that started on this disk in this boot and failed before writing the table. */
export function begunOn(disk: Disk, intents: readonly Intent[]): string | undefined {
  const intent = intents.find(({ stepId }) => stepId === "install:partition");
  const isForThisDisk =
    intent?.disks.length === 1 && intent.disks.every((identity) => sameDisk(identity, disk.identity));
  return isForThisDisk ? (intent.step as PartitionStep).layout.diskGuid : undefined;
}
