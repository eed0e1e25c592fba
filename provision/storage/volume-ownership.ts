/**
 * Determines who owns the data on the device for an encrypted volume: it is blank or foreign, partly set up by this
 * node, or fully its own.
 */
import type { LuksSpec } from "../../config/document.ts";
import { describeDisk } from "../../disks/describe.ts";
import { buildFilesystemLabel } from "../../disks/label.ts";
import type { Disk, DiskIdentity, OwnedStorage, Signature } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { ProbedLuksVolume } from "../../luks/model.ts";
import { toMdadmUuid } from "../../raid/argv.ts";
import { areSameDisks } from "../machine/disk-identity.ts";
import type { PlannedArray, StoragePlanInput } from "./entry-plan.ts";
import type { StorageCreationIntent } from "./ownership.ts";
import { lintOwnedFilesystemType, lintOwnedLuksUnlockMethod } from "./own-lint.ts";
import {
  adoptedStorageWarning,
  findStorageCreationIntent,
  lintOwnDataProtected,
  incompleteStorageError,
  filesystemIntentUnlessStale,
  mayDestroyOwnData,
  listOwnedStorageUuids,
  WIPE_OWN_HINT,
} from "./ownership.ts";

export interface LuksVolumeOwnership {
  /** True if this node owns the data, so neither consent nor a wipe is needed. */
  readonly isOurs: boolean;
  /** True if the volume's header exists, so it is opened instead of formatted. */
  readonly isPresent: boolean;
  /** True if the node has no record of the volume, but the declared unlock method opens it. */
  readonly isFound: boolean;
  readonly hasFilesystem: boolean;
  readonly uuid?: string;
  readonly filesystemUuid?: string;
  readonly findings: readonly Finding[];
}

export interface LuksVolumeLocation {
  /** A description for messages, such as `disk /dev/sdb (…)` or `array data`. */
  readonly name: string;
  readonly disks: readonly DiskIdentity[];
  readonly disk?: Disk;
  /**
   * The UUID of the LUKS header if that is the only thing on the device. It is absent if the device is blank or holds
   * anything else.
   */
  readonly headerUuid?: string;
  /**
   * Returns true if every signature has this UUID or none yet, which is what an interrupted format by this node leaves.
   */
  readonly mayBeHalfFormatted: (uuid: string) => boolean;
  readonly contentUuid?: string;
  /**
   * The time when the array was created. It is absent for a disk, for an array that has yet to be created, or if it is
   * unknown.
   */
  readonly createdAtMs?: number;
  /** True for an array that does not exist yet. */
  readonly isNotCreatedYet: boolean;
}

/** The type that blkid reports for a LUKS header. */
export const LUKS_SIGNATURE_TYPE = "crypto_LUKS";

export function diskToLuksLocation(disk: Disk): LuksVolumeLocation {
  // LUKS 2 has two headers, and both are listed as signatures.
  const isHeader = (each: Signature): boolean => each.type === LUKS_SIGNATURE_TYPE && each.device === disk.path;
  const hasOnlyHeaders = disk.partitions.length === 0 && disk.signatures.length > 0 && disk.signatures.every(isHeader);
  const uuids = new Set(disk.signatures.flatMap(({ uuid }) => uuid ?? []));
  const [only] = uuids;
  return {
    name: `disk ${describeDisk(disk)}`,
    disks: [disk.identity],
    disk,
    isNotCreatedYet: false,
    ...(hasOnlyHeaders && uuids.size === 1 && only !== undefined ? { headerUuid: only } : {}),
    mayBeHalfFormatted: (uuid) =>
      disk.partitions.length === 0 &&
      disk.signatures.every((each) => isHeader(each) && (each.uuid === undefined || each.uuid === uuid)),
  };
}

/**
 * Anything visible in an array that this node created is either its own or left over from before, because nothing else
 * writes there.
 */
export function arrayToLuksLocation({ name, disks, found, createdAtMs }: PlannedArray): LuksVolumeLocation {
  const uuid = found?.filesystemUuid;
  return {
    name: `array ${name}`,
    disks: disks.map((disk) => disk.identity),
    isNotCreatedYet: found === undefined,
    ...(createdAtMs === undefined ? {} : { createdAtMs }),
    ...(uuid === undefined ? {} : { contentUuid: uuid }),
    ...(uuid !== undefined && found?.filesystemType === LUKS_SIGNATURE_TYPE ? { headerUuid: uuid } : {}),
    mayBeHalfFormatted: () => true,
  };
}

const isArrayRecreated = (
  { isNotCreatedYet, createdAtMs }: LuksVolumeLocation,
  { ownLossSinceMs: since }: StoragePlanInput,
): boolean => isNotCreatedYet || (since !== undefined && createdAtMs !== undefined && createdAtMs >= since);

const foreign = (findings: readonly Finding[], uuids: Partial<LuksVolumeOwnership> = {}): LuksVolumeOwnership => ({
  isOurs: false,
  isPresent: false,
  isFound: false,
  hasFilesystem: false,
  ...uuids,
  findings,
});

export function determineLuksVolumeOwnership(
  spec: LuksSpec,
  field: string,
  location: LuksVolumeLocation,
  records: StoragePlanInput,
): LuksVolumeOwnership {
  const { name } = spec;
  const { owned, intents } = records;
  const path = `${field}.device`;
  const format = findStorageCreationIntent(`luks:${name}:format`, location.disks, intents);
  const filesystemCreation = filesystemIntentUnlessStale(
    findStorageCreationIntent(`luks:${name}:filesystem`, location.disks, intents),
    format,
    records,
  );
  // Recreating an array also destroys the volume on it.
  const mayDestroy = mayDestroyOwnData({ wipe: spec.wipe || isArrayRecreated(location, records) }, format, records);
  const chosenFilesystem = filesystemCreation === undefined ? {} : { filesystemUuid: filesystemCreation.uuid };
  if (format?.isOpen === true && location.mayBeHalfFormatted(format.uuid))
    return { ...foreign([]), isOurs: true, uuid: format.uuid, ...chosenFilesystem };

  const record = owned.find(
    (each) => each.kind === "luks" && each.name === name && areSameDisks(each.disks, location.disks),
  );
  const recorded = format?.isOpen === false ? format.uuid : record?.uuid;
  if (recorded !== undefined && !mayDestroy) {
    if (location.headerUuid === recorded) {
      const findings = [
        ...lintOwnedLuksUnlockMethod(spec, field, recorded, format?.unlock),
        ...(filesystemCreation?.isOpen === false
          ? lintOwnedFilesystemType(
              `volume ${name} (${recorded})`,
              field,
              spec.filesystem,
              filesystemCreation.filesystem,
            )
          : []),
      ];
      const inside = filesystemCreation ?? fromRecord(record?.uuid === recorded ? record : undefined);
      return { ...ownVolume(recorded, inside), findings };
    }
    const message = `the LUKS header of volume ${name} (${recorded}), which this node created, was not found on ${location.name}`;
    return foreign([incompleteStorageError(path, message)]);
  }
  const probed = records.volumes?.probed.get(name);
  if (probed !== undefined && probed.uuid === location.headerUuid && !mayDestroy) {
    const found = adoptProbedVolume(spec, path, location, probed);
    if (found !== undefined) return found;
  }
  const kept = format?.isOpen === true ? { uuid: format.uuid, ...chosenFilesystem } : {};
  return foreign(mayDestroy ? [] : lintOwnDataAtLocation(location, records, path), kept);
}

function ownVolume(uuid: string, filesystemCreation: StorageCreationIntent | undefined): LuksVolumeOwnership {
  return {
    isOurs: true,
    isPresent: true,
    isFound: false,
    uuid,
    hasFilesystem: filesystemCreation?.isOpen === false,
    ...(filesystemCreation === undefined ? {} : { filesystemUuid: filesystemCreation.uuid }),
    findings: [],
  };
}

const fromRecord = (record: OwnedStorage | undefined): StorageCreationIntent | undefined =>
  record?.filesystemUuid === undefined ? undefined : { uuid: record.filesystemUuid, isOpen: false, openedAtMs: 0 };

/**
 * Adopts a volume that the declared unlock method opened. If it holds something that this document would not have
 * created, it counts as foreign data instead.
 */
function adoptProbedVolume(
  { name, filesystem }: LuksSpec,
  path: string,
  location: LuksVolumeLocation,
  { uuid, filesystem: inside }: ProbedLuksVolume,
): LuksVolumeOwnership | undefined {
  const note = adoptedStorageWarning(
    path,
    `volume ${name} (${uuid}) on ${location.name}, which the declared unlock method opens,`,
  );
  const existing = { isOurs: true, isPresent: true, isFound: true, uuid, findings: [note] };
  if (filesystem === "none") return { ...existing, hasFilesystem: true };
  if (inside === undefined) return { ...existing, hasFilesystem: false };
  if (
    inside.type === filesystem &&
    inside.uuid !== undefined &&
    inside.label === buildFilesystemLabel(name, filesystem)
  )
    return { ...existing, hasFilesystem: true, filesystemUuid: inside.uuid };
  return undefined;
}

function lintOwnDataAtLocation(
  location: LuksVolumeLocation,
  records: StoragePlanInput,
  path: string,
): readonly Finding[] {
  if (location.disk !== undefined) return lintOwnDataProtected([location.disk], records, path);
  if (location.contentUuid === undefined || !listOwnedStorageUuids(records).includes(toMdadmUuid(location.contentUuid)))
    return [];
  const message = `${location.name} contains data that this node created: ${location.contentUuid}`;
  return [{ severity: "error", code: "own-data", path, message, hint: WIPE_OWN_HINT }];
}
