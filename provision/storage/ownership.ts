/**
 * Describes who owns the data on the disks of one storage entry: they are blank or foreign, partly set up by this node,
 * or fully its own.
 */
import type { DiskSpec, RaidSpec } from "../../config/document.ts";
import { describeDiskContent, describeDisk } from "../../disks/describe.ts";
import { buildFilesystemLabel } from "../../disks/label.ts";
import type { Disk, DiskIdentity, DiskInventory, MdArray, OwnedStorage, Signature } from "../../lib/core/disk.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { toMdadmUuid } from "../../raid/argv.ts";
import { listNonMemberDisks, findArrayByUuid, findAdoptableArray } from "../../raid/plan.ts";
import type { StepIntent } from "../../state/model.ts";
import { formatDiskIdentity, areSameDisks } from "../machine/disk-identity.ts";
import { getDiskInstallState } from "../install/ownership.ts";
import { lintOwnedArrayMatchesSpec, lintOwnedFilesystemType } from "./own-lint.ts";

export interface StorageOwnership {
  /** True if this node owns the data, so neither consent nor a wipe is needed. */
  readonly isOurs: boolean;
  /** True if the array exists completely, so it is assembled instead of created. */
  readonly isPresent: boolean;
  readonly hasFilesystem: boolean;
  readonly uuid?: string;
  readonly filesystemUuid?: string;
  readonly findings: readonly Finding[];
}

export interface StorageOwnershipInput {
  readonly inventory: DiskInventory;
  readonly owned: readonly OwnedStorage[];
  readonly intents: readonly StepIntent[];
  readonly ownLossSinceMs?: number;
}

/** The journalled intent of a step that creates storage on specific disks, with the UUID that was chosen for it. */
export interface StorageCreationIntent {
  readonly uuid: string;
  readonly isOpen: boolean;
  readonly openedAtMs: number;
  /** The filesystem type and unlock method that the step was to create. */
  readonly filesystem?: string;
  readonly unlock?: string;
}

/**
 * Returns true if `wipe` and `--wipe-own` together allow destroying the node's own data. `--wipe-own` covers only
 * storage created before it was given; storage created afterwards is protected again.
 */
export const mayDestroyOwnData = (
  { wipe }: { readonly wipe: boolean },
  creation: Pick<StorageCreationIntent, "isOpen" | "openedAtMs"> | undefined,
  { ownLossSinceMs }: StorageOwnershipInput,
): boolean =>
  wipe && ownLossSinceMs !== undefined && !(creation?.isOpen === false && creation.openedAtMs >= ownLossSinceMs);

export function findStorageCreationIntent(
  stepId: string,
  disks: readonly DiskIdentity[],
  intents: readonly StepIntent[],
): StorageCreationIntent | undefined {
  const intent = intents.find((each) => each.stepId === stepId && areSameDisks(each.disks, disks));
  const uuid = intent === undefined ? undefined : getChosenUuid(intent);
  if (intent === undefined || uuid === undefined) return undefined;
  const [filesystem, unlock] = [getStepString(intent, "filesystem"), getStepString(intent, "unlock")];
  return {
    uuid,
    isOpen: intent.closedAtMs === undefined,
    openedAtMs: intent.openedAtMs,
    ...(filesystem === undefined ? {} : { filesystem }),
    ...(unlock === undefined ? {} : { unlock }),
  };
}

function getStepString({ step }: StepIntent, key: string): string | undefined {
  const value = (step as unknown as Readonly<Record<string, unknown>>)[key];
  return typeof value === "string" ? value : undefined;
}

export const getChosenUuid = (intent: StepIntent): string | undefined => getStepString(intent, "uuid");

/**
 * Returns the intent for a filesystem inside an array or volume, unless it is stale. If the array or volume was
 * recreated under `--wipe-own`, an older intent refers to a filesystem that no longer exists.
 */
export const filesystemIntentUnlessStale = (
  inner: StorageCreationIntent | undefined,
  outer: StorageCreationIntent | undefined,
  { ownLossSinceMs: since }: Pick<StorageOwnershipInput, "ownLossSinceMs">,
): StorageCreationIntent | undefined =>
  since !== undefined && (outer?.openedAtMs ?? 0) >= since && (inner?.openedAtMs ?? since) < since ? undefined : inner;

const foreign = (findings: readonly Finding[], uuids: Partial<StorageOwnership> = {}): StorageOwnership => ({
  isOurs: false,
  isPresent: false,
  hasFilesystem: false,
  ...uuids,
  findings,
});

const ownedDisk = (spec: DiskSpec, disk: Disk, owned: readonly OwnedStorage[]): OwnedStorage | undefined =>
  owned.find(
    (each) =>
      each.kind === "disk" && each.name === spec.name && each.disks.some((one) => isSameDisk(one, disk.identity)),
  );

/**
 * Returns true if a wipe of this disk was started and its completion was never recorded. The intent must be closed even
 * if the wipe did finish.
 */
export const hasUnfinishedWipe = (stepId: string, disk: Disk, intents: readonly StepIntent[]): boolean =>
  intents.some(
    (each) => each.stepId === stepId && each.closedAtMs === undefined && areSameDisks(each.disks, [disk.identity]),
  );

export function determineDiskOwnership(
  spec: DiskSpec,
  field: string,
  disk: Disk,
  records: StorageOwnershipInput,
): StorageOwnership {
  const { owned, intents } = records;
  const path = `${field}.device`;
  if (spec.filesystem === "none") {
    // A raw disk has no signature that identifies it as the node's. Once the node has wiped it, it is left alone.
    const wiped = intents.find(
      (each) =>
        each.stepId === `disk:${spec.name}:wipe` &&
        each.closedAtMs !== undefined &&
        areSameDisks(each.disks, [disk.identity]),
    );
    const blanked = wiped === undefined ? undefined : { isOpen: false, openedAtMs: wiped.openedAtMs };
    const mayDestroy = mayDestroyOwnData(spec, blanked, records);
    if (blanked !== undefined && !mayDestroy)
      return { isOurs: true, isPresent: true, hasFilesystem: true, findings: [] };
    // A disk that was already blank has no wipe intent, so only the ownership record protects the data written to it
    // since.
    const record = ownedDisk(spec, disk, owned);
    if (record !== undefined && !mayDestroy) return adopted({ uuid: record.uuid }, []);
    return foreign(mayDestroy ? [] : lintOwnDataProtected([disk], records, path));
  }
  const intent = findStorageCreationIntent(`disk:${spec.name}:filesystem`, [disk.identity], intents);
  const mayDestroy = mayDestroyOwnData(spec, intent, records);
  if (
    intent?.isOpen === true &&
    disk.signatures.every((each) => isInterruptedMkfs(each, spec.filesystem, intent.uuid))
  ) {
    return resumed({ filesystemUuid: intent.uuid });
  }
  const record = ownedDisk(spec, disk, owned);
  const recorded = intent?.isOpen === false ? intent.uuid : record?.uuid;
  const found = wholeFilesystem(disk);
  if (recorded !== undefined && !mayDestroy) {
    if (found?.uuid === recorded) {
      const subject = `disk ${describeDisk(disk)}`;
      return adopted(
        { filesystemUuid: recorded },
        lintOwnedFilesystemType(subject, field, spec.filesystem, found.type),
      );
    }
    const message = `filesystem ${recorded}, which this node created for disk ${spec.name}, was not found on ${describeDisk(disk)}`;
    return foreign([incompleteStorageError(path, message)]);
  }
  if (recorded === undefined && found?.type === spec.filesystem && !mayDestroy) {
    if (found.uuid !== undefined && found.label === buildFilesystemLabel(spec.name, spec.filesystem)) {
      return adopted({ filesystemUuid: found.uuid }, [
        adoptedStorageWarning(path, `${describeDisk(disk)}, ${describeDiskContent(disk)}`),
      ]);
    }
  }
  const kept = intent?.isOpen === true ? { filesystemUuid: intent.uuid } : {};
  return foreign(mayDestroy ? [] : lintOwnDataProtected([disk], records, path), kept);
}

export function determineArrayOwnership(
  spec: RaidSpec,
  field: string,
  disks: readonly Disk[],
  records: StorageOwnershipInput,
): StorageOwnership {
  const { inventory, owned, intents } = records;
  const identities = disks.map((disk) => disk.identity);
  const create = findStorageCreationIntent(`raid:${spec.name}:create`, identities, intents);
  const mayDestroy = mayDestroyOwnData(spec, create, records);
  const filesystemCreation = filesystemIntentUnlessStale(
    findStorageCreationIntent(`raid:${spec.name}:filesystem`, identities, intents),
    create,
    records,
  );
  const filesystem = filesystemCreation === undefined ? {} : { filesystemUuid: filesystemCreation.uuid };
  if (create?.isOpen === true && disks.every((disk) => isInterruptedArrayMember(disk, create.uuid))) {
    // Superblocks left by a power loss would be assembled as they are, so they must still match the document.
    const partialArray = findArrayByUuid(inventory, create.uuid);
    const mismatches = partialArray === undefined ? [] : lintOwnedArrayMatchesSpec(spec, field, partialArray);
    if (mismatches.length === 0) return resumed({ uuid: create.uuid, ...filesystem });
    if (!mayDestroy) return adopted({ uuid: create.uuid }, mismatches);
  }
  const record = owned.find(
    (each) => each.kind === "raid" && each.name === spec.name && areSameDisks(each.disks, identities),
  );
  const recorded = create?.isOpen === false ? create.uuid : record?.uuid;
  if (recorded !== undefined && !mayDestroy) {
    const array = findArrayByUuid(inventory, recorded);
    const missingDisks = array === undefined ? disks : listNonMemberDisks(array, disks);
    if (array === undefined || missingDisks.length > 0) {
      const message = `array ${spec.name} (${recorded}), which this node created, was not found on ${missingDisks.map(describeDisk).join(", ")}`;
      return foreign([incompleteStorageError(`${field}.devices`, message)]);
    }
    const mismatches = lintOwnedArrayMatchesSpec(spec, field, array);
    if (mismatches.length > 0) return adopted({ uuid: array.uuid }, mismatches);
    return ownArray(
      spec,
      field,
      array,
      filesystemCreation ?? fromRecord(record?.uuid === recorded ? record : undefined),
    );
  }
  const recordWithSameName = owned.find((each) => each.kind === "raid" && each.name === spec.name);
  const partial = recordWithSameName === undefined ? undefined : findArrayByUuid(inventory, recordWithSameName.uuid);
  if (recordWithSameName !== undefined && partial !== undefined && !mayDestroy) {
    const missingMembers = recordWithSameName.disks.filter((one) => !identities.some((each) => isSameDisk(each, one)));
    const message = `array ${spec.name} (${recordWithSameName.uuid}), which this node created, is missing member ${missingMembers.map(formatDiskIdentity).join(", ")}`;
    return foreign([incompleteStorageError(`${field}.devices`, message)]);
  }
  if (spec.filesystem !== "none" && !mayDestroy) {
    const array = findAdoptableArray(spec, buildFilesystemLabel(spec.name, spec.filesystem), disks, inventory);
    if (array?.filesystemUuid !== undefined) {
      const note = adoptedStorageWarning(
        field,
        `array ${spec.name} (${array.uuid}) on ${disks.map(describeDisk).join(", ")}`,
      );
      return adopted({ uuid: toMdadmUuid(array.uuid), filesystemUuid: array.filesystemUuid }, [note]);
    }
  }
  const kept = create?.isOpen === true ? { uuid: create.uuid, ...filesystem } : {};
  return foreign(mayDestroy ? [] : lintOwnDataProtected(disks, records, field), kept);
}

const fromRecord = (record: OwnedStorage | undefined): StorageCreationIntent | undefined =>
  record?.filesystemUuid === undefined ? undefined : { uuid: record.filesystemUuid, isOpen: false, openedAtMs: 0 };

/** Determines the state of an array that this node owns. Its filesystem may still have to be created or recreated. */
function ownArray(
  spec: RaidSpec,
  field: string,
  array: MdArray,
  filesystemCreation: StorageCreationIntent | undefined,
): StorageOwnership {
  const existing = { isOurs: true, isPresent: true, uuid: array.uuid };
  const found = array.filesystemUuid;
  if (filesystemCreation?.isOpen !== true && found !== undefined && found === filesystemCreation?.uuid) {
    const subject = `array ${spec.name} (${array.uuid})`;
    const mismatches = lintOwnedFilesystemType(
      subject,
      field,
      spec.filesystem,
      array.filesystemType ?? filesystemCreation.filesystem,
    );
    if (mismatches.length > 0) return { ...existing, hasFilesystem: true, findings: mismatches };
  }
  // In an array with no filesystem of its own, the contents are checked by the volume on it.
  if (spec.filesystem === "none") return { ...existing, hasFilesystem: true, findings: [] };
  if (filesystemCreation === undefined && found === undefined)
    return { ...existing, hasFilesystem: false, findings: [] };
  if (filesystemCreation?.isOpen === true)
    return { ...existing, hasFilesystem: false, filesystemUuid: filesystemCreation.uuid, findings: [] };
  if (filesystemCreation !== undefined && (found === undefined || found === filesystemCreation.uuid))
    return { ...existing, hasFilesystem: true, filesystemUuid: filesystemCreation.uuid, findings: [] };
  const message = `array ${spec.name} (${array.uuid}) was created by this node, but contains a filesystem (${found ?? "unknown"}) that this node did not create`;
  return foreign([incompleteStorageError(field, message)]);
}

const resumed = (uuids: Partial<StorageOwnership>): StorageOwnership => ({
  isOurs: true,
  isPresent: false,
  hasFilesystem: false,
  ...uuids,
  findings: [],
});

const adopted = (uuids: Partial<StorageOwnership>, findings: readonly Finding[]): StorageOwnership => ({
  isOurs: true,
  isPresent: true,
  hasFilesystem: true,
  ...uuids,
  findings,
});

/**
 * Matches what an interrupted mkfs by this node leaves: a signature with no UUID yet, or a filesystem with the chosen
 * UUID.
 */
const isInterruptedMkfs = (signature: Signature, filesystem: string, uuid: string): boolean =>
  signature.uuid === undefined
    ? signature.type === filesystem
    : // The filesystem was never mounted, so it is recreated, even if the document now names another type.
      signature.uuid === uuid && (signature.type === "ext4" || signature.type === "xfs");

/**
 * Matches what an interrupted `mdadm --create` by this node leaves on a member: nothing, or a superblock of that array.
 */
const isInterruptedArrayMember = (disk: Disk, uuid: string): boolean =>
  disk.partitions.length === 0 &&
  disk.signatures.every(
    (each) => each.type === "linux_raid_member" && each.uuid !== undefined && toMdadmUuid(each.uuid) === uuid,
  );

function wholeFilesystem(disk: Disk): Signature | undefined {
  const [first, ...more] = disk.signatures;
  return disk.partitions.length === 0 && more.length === 0 && first?.device === disk.path ? first : undefined;
}

/** Lists the UUIDs of all storage that this node has a record of creating, normalised to one notation. */
export const listOwnedStorageUuids = (records: Pick<StorageOwnershipInput, "owned" | "intents">): readonly string[] =>
  [
    ...records.owned.flatMap((each) => [each.uuid, each.filesystemUuid ?? each.uuid]),
    ...records.intents.filter((each) => each.closedAtMs !== undefined).flatMap((each) => getChosenUuid(each) ?? []),
  ].map(toMdadmUuid);

/** The hint names both `wipe: true` and `--wipe-own`, so that an operator who gave one learns about the other. */
export const WIPE_OWN_HINT = "choose another disk, or erase this data by using both wipe: true and --wipe-own";

/**
 * Refuses disks with data that this node created under another name or for other disks, because `wipe: true` alone does
 * not allow destroying it.
 */
export function lintOwnDataProtected(disks: readonly Disk[], records: StorageOwnershipInput, path: string): Finding[] {
  const ownedUuids = listOwnedStorageUuids(records);
  const hint = WIPE_OWN_HINT;
  return disks.flatMap((disk): Finding[] => {
    const refusal = { severity: "error", code: "own-data", path, hint } as const;
    // This may be a disk moved from another node, whose state and data would be lost through one wrong serial.
    if (getDiskInstallState(disk) === "installed")
      return [{ ...refusal, message: `disk ${describeDisk(disk)} contains a Corium installation` }];
    const own = disk.signatures.filter(
      (each) => each.uuid !== undefined && ownedUuids.includes(toMdadmUuid(each.uuid)),
    );
    if (own.length === 0) return [];
    return [
      {
        ...refusal,
        message: `disk ${describeDisk(disk)} contains data that this node created: ${describeDiskContent(disk)}`,
      },
    ];
  });
}

export const incompleteStorageError = (path: string, message: string): Finding => ({
  severity: "error",
  code: "own-incomplete",
  path,
  message,
  hint: "connect the missing disk, or erase the remaining data with wipe: true and --wipe-own",
});

export const DATA_IS_KEPT = " and its data is kept";

export const adoptedStorageWarning = (path: string, subject: string): Finding => ({
  severity: "warning",
  code: "adopted",
  path,
  message: `${subject} was created by an earlier installation and matches the document, so it is reused${DATA_IS_KEPT}`,
});
