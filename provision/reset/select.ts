/** Selects the disks that a reset may wipe. */
import { diskHoldsData } from "../../disks/describe.ts";
import {
  type Disk,
  type DiskIdentity,
  type DiskInventory,
  type OwnedStorage,
  isSameDisk,
} from "../../lib/core/disk.ts";
import { toMdadmUuid } from "../../raid/argv.ts";

interface OwnedDisks {
  readonly here: readonly Disk[];
  /** Disks that have a recorded identity, but somebody else's data. */
  readonly strangers: readonly Disk[];
  readonly absent: readonly DiskIdentity[];
}

export function findOwnedDisks(owned: readonly OwnedStorage[], inventory: DiskInventory): OwnedDisks {
  const recorded = owned
    .flatMap(({ disks }) => disks)
    .filter((disk, index, all) => all.findIndex((other) => isSameDisk(other, disk)) === index);
  const recordsOf = ({ identity }: Disk) => owned.filter(({ disks }) => disks.some((one) => isSameDisk(one, identity)));
  // Never include the system disk or the boot media, whatever a record says.
  const matching = inventory.disks.filter(
    (disk) => !disk.isSystemDisk && !disk.isBootMedium && recordsOf(disk).length > 0,
  );
  const strangers = matching.filter((disk) => holdsOtherData(disk, recordsOf(disk)));
  return {
    here: matching.filter((disk) => !strangers.includes(disk)),
    strangers,
    absent: recorded.filter((one) => !inventory.disks.some(({ identity }) => isSameDisk(identity, one))),
  };
}

/**
 * Some enclosures report their own serial, model and WWN for whatever disk is in them, so the contents must agree with
 * the record too. A raw disk has no contents to compare, because workloads write it.
 */
function holdsOtherData(disk: Disk, records: readonly OwnedStorage[]): boolean {
  if (records.some(({ kind, filesystemUuid }) => kind === "disk" && filesystemUuid === undefined)) return false;
  const ownUuids = records.map(({ uuid }) => toMdadmUuid(uuid));
  return (
    diskHoldsData(disk) &&
    !disk.signatures.some(({ uuid }) => uuid !== undefined && ownUuids.includes(toMdadmUuid(uuid)))
  );
}
