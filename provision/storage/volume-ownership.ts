/**
 * Determines who owns the data on the device for an encrypted volume: it is blank or foreign, partly set up by this
 * node, or fully its own.
 */
import type { LuksSpec } from "../../config/document.ts";
import { describeDisk } from "../../disks/describe.ts";
import { filesystemLabel } from "../../disks/label.ts";
import type { Disk, DiskIdentity, OwnedStorage, Signature } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { Probed } from "../../luks/model.ts";
import { mdUuid } from "../../raid/argv.ts";
import { sameDisks } from "../machine/disk-identity.ts";
import type { PlannedArray, StorageInput } from "./part-plan.ts";
import type { Begun } from "./ownership.ts";
import { lintOwnFilesystem, lintOwnUnlock } from "./own-lint.ts";
import { adoption, begun, guardOwn, incomplete, insideOf, isOwnLost, madeUuids, OWN_HINT } from "./ownership.ts";

export interface VolumeStanding {
  /** True if this node owns the data, so neither consent nor a wipe is needed. */
  readonly isOurs: boolean;
  /** True if the volume's header exists, so it is opened instead of formatted. */
  readonly isThere: boolean;
  /** True if the node has no record of the volume, but the declared unlock method opens it. */
  readonly isFound: boolean;
  readonly hasFilesystem: boolean;
  readonly uuid?: string;
  readonly filesystemUuid?: string;
  readonly findings: readonly Finding[];
}

export interface VolumePlace {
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
  readonly mayBeHalf: (uuid: string) => boolean;
  readonly contentUuid?: string;
  /**
   * The time when the array was created. It is absent for a disk, for an array that has yet to be created, or if it is
   * unknown.
   */
  readonly madeAtMs?: number;
  /** True for an array that does not exist yet. */
  readonly isMadeAnew: boolean;
}

/** The type that blkid reports for a LUKS header. */
export const LUKS = "crypto_LUKS";

export function diskPlace(disk: Disk): VolumePlace {
  // LUKS 2 has two headers, and both are listed as signatures.
  const isHeader = (each: Signature): boolean => each.type === LUKS && each.device === disk.path;
  const hasOnlyHeaders = disk.partitions.length === 0 && disk.signatures.length > 0 && disk.signatures.every(isHeader);
  const uuids = new Set(disk.signatures.flatMap(({ uuid }) => uuid ?? []));
  const [only] = uuids;
  return {
    name: `disk ${describeDisk(disk)}`,
    disks: [disk.identity],
    disk,
    isMadeAnew: false,
    ...(hasOnlyHeaders && uuids.size === 1 && only !== undefined ? { headerUuid: only } : {}),
    mayBeHalf: (uuid) =>
      disk.partitions.length === 0 &&
      disk.signatures.every((each) => isHeader(each) && (each.uuid === undefined || each.uuid === uuid)),
  };
}

/**
 * Anything visible in an array that this node created is either its own or left over from before, because nothing else
 * writes there.
 */
export function arrayPlace({ name, disks, found, madeAtMs }: PlannedArray): VolumePlace {
  const uuid = found?.filesystemUuid;
  return {
    name: `array ${name}`,
    disks: disks.map((disk) => disk.identity),
    isMadeAnew: found === undefined,
    ...(madeAtMs === undefined ? {} : { madeAtMs }),
    ...(uuid === undefined ? {} : { contentUuid: uuid }),
    ...(uuid !== undefined && found?.filesystemType === LUKS ? { headerUuid: uuid } : {}),
    mayBeHalf: () => true,
  };
}

const isArrayRecreated = ({ isMadeAnew, madeAtMs }: VolumePlace, { ownLossSinceMs: since }: StorageInput): boolean =>
  isMadeAnew || (since !== undefined && madeAtMs !== undefined && madeAtMs >= since);

const foreign = (findings: readonly Finding[], uuids: Partial<VolumeStanding> = {}): VolumeStanding => ({
  isOurs: false,
  isThere: false,
  isFound: false,
  hasFilesystem: false,
  ...uuids,
  findings,
});

export function volumeStanding(
  spec: LuksSpec,
  field: string,
  location: VolumePlace,
  records: StorageInput,
): VolumeStanding {
  const { name } = spec;
  const { owned, intents } = records;
  const path = `${field}.device`;
  const format = begun(`luks:${name}:format`, location.disks, intents);
  const filesystemCreation = insideOf(begun(`luks:${name}:filesystem`, location.disks, intents), format, records);
  // Recreating an array also destroys the volume on it.
  const mayDestroy = isOwnLost({ wipe: spec.wipe || isArrayRecreated(location, records) }, format, records);
  const chosenFilesystem = filesystemCreation === undefined ? {} : { filesystemUuid: filesystemCreation.uuid };
  if (format?.isOpen === true && location.mayBeHalf(format.uuid))
    return { ...foreign([]), isOurs: true, uuid: format.uuid, ...chosenFilesystem };

  const record = owned.find(
    (each) => each.kind === "luks" && each.name === name && sameDisks(each.disks, location.disks),
  );
  const recorded = format?.isOpen === false ? format.uuid : record?.uuid;
  if (recorded !== undefined && !mayDestroy) {
    if (location.headerUuid === recorded) {
      const findings = [
        ...lintOwnUnlock(spec, field, recorded, format?.unlock),
        ...(filesystemCreation?.isOpen === false
          ? lintOwnFilesystem(`volume ${name} (${recorded})`, field, spec.filesystem, filesystemCreation.filesystem)
          : []),
      ];
      const inside = filesystemCreation ?? fromRecord(record?.uuid === recorded ? record : undefined);
      return { ...ownVolume(recorded, inside), findings };
    }
    const message = `volume ${name} (${recorded}) is this node's, but its header is not on ${location.name}`;
    return foreign([incomplete(path, message)]);
  }
  const probed = records.volumes?.probed.get(name);
  if (probed !== undefined && probed.uuid === location.headerUuid && !mayDestroy) {
    const found = adoptProbedVolume(spec, path, location, probed);
    if (found !== undefined) return found;
  }
  const kept = format?.isOpen === true ? { uuid: format.uuid, ...chosenFilesystem } : {};
  return foreign(mayDestroy ? [] : lintOwnDataAtLocation(location, records, path), kept);
}

function ownVolume(uuid: string, filesystemCreation: Begun | undefined): VolumeStanding {
  return {
    isOurs: true,
    isThere: true,
    isFound: false,
    uuid,
    hasFilesystem: filesystemCreation?.isOpen === false,
    ...(filesystemCreation === undefined ? {} : { filesystemUuid: filesystemCreation.uuid }),
    findings: [],
  };
}

const fromRecord = (record: OwnedStorage | undefined): Begun | undefined =>
  record?.filesystemUuid === undefined ? undefined : { uuid: record.filesystemUuid, isOpen: false, openedAtMs: 0 };

/**
 * Adopts a volume that the declared unlock method opened. If it holds something that this document would not have
 * created, it counts as foreign data instead.
 */
function adoptProbedVolume(
  { name, filesystem }: LuksSpec,
  path: string,
  location: VolumePlace,
  { uuid, filesystem: inside }: Probed,
): VolumeStanding | undefined {
  const note = adoption(path, `volume ${name} (${uuid}) on ${location.name}, which opens as declared,`);
  const existing = { isOurs: true, isThere: true, isFound: true, uuid, findings: [note] };
  if (filesystem === "none") return { ...existing, hasFilesystem: true };
  if (inside === undefined) return { ...existing, hasFilesystem: false };
  if (inside.type === filesystem && inside.uuid !== undefined && inside.label === filesystemLabel(name, filesystem))
    return { ...existing, hasFilesystem: true, filesystemUuid: inside.uuid };
  return undefined;
}

function lintOwnDataAtLocation(location: VolumePlace, records: StorageInput, path: string): readonly Finding[] {
  if (location.disk !== undefined) return guardOwn([location.disk], records, path);
  if (location.contentUuid === undefined || !madeUuids(records).includes(mdUuid(location.contentUuid))) return [];
  const message = `${location.name} holds what this node made: ${location.contentUuid}`;
  return [{ severity: "error", code: "own-data", path, message, hint: OWN_HINT }];
}
