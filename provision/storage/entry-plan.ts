/** Types and functions that the planners for disks, arrays and volumes share. */
import { isUnstableDeviceName } from "../../config/values/device.ts";
import type { DeviceRef, Document } from "../../config/document.ts";
import { describeDisk, describeDiskIdentity, diskHoldsData } from "../../disks/describe.ts";
import type { DiskClaim } from "../../disks/lint.ts";
import type { DiskMountStep, DiskStep } from "../../disks/model.ts";
import { planDiskWipeStep } from "../../disks/plan.ts";
import { listUnsharedLinks, resolveDiskRef } from "../../disks/select.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk, DiskIdentity, DiskInventory, MdArray, OwnedStorage, ReplacedDisk } from "../../lib/core/disk.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { LuksStep, ProbedLuksVolume, TpmFacts } from "../../luks/model.ts";
import type { RaidStep } from "../../raid/model.ts";
import type { StepIntent } from "../../state/model.ts";
import type { InstalledMountUnit } from "../../render/mount-plan.ts";
import type { StorageOwnership } from "./ownership.ts";
import { hasUnfinishedWipe } from "./ownership.ts";

export type StorageStep = DiskStep | RaidStep | LuksStep;

export interface StoragePlanInput {
  readonly document: Pick<Document, "role" | "disks" | "raid" | "luks">;
  readonly inventory: DiskInventory;
  readonly owned: readonly OwnedStorage[];
  readonly intents: readonly StepIntent[];
  /** The array disks that have been replaced. The document may name the old or the new disk. */
  readonly replaced?: readonly ReplacedDisk[];
  /** Generates an RFC 9562 version 4 UUID. It is called in document order, and only if no record has a UUID yet. */
  readonly uuid: () => string;
  /**
   * The time when `--wipe-own` was given. Where the document says `wipe: true`, the node's own earlier data may then be
   * destroyed like any other.
   */
  readonly ownLossSinceMs?: number;
  /** These facts are read in advance if the document has encrypted volumes. */
  readonly volumes?: LuksVolumeProbeResults;
  /** The mount units that this document and earlier ones created. */
  readonly written?: readonly InstalledMountUnit[];
  /** True if an earlier first-boot attempt reached the k0s steps. */
  readonly hasK0sRecord?: boolean;
  /** The files that a mount would hide, keyed by the document's mount points that are not mounted yet. */
  readonly hidden?: ReadonlyMap<string, readonly string[]>;
}

export interface LuksVolumeProbeResults {
  readonly tpm: TpmFacts;
  /** The contents of unrecorded LUKS volumes that the declared unlock method could open, keyed by volume name. */
  readonly probed: ReadonlyMap<string, ProbedLuksVolume>;
  /** The passphrases that are already on the node, keyed by volume name. */
  readonly passphrases?: ReadonlyMap<string, Secret>;
}

/** The claims, findings and steps that one storage entry of the document adds to the plan, grouped by phase. */
export interface StorageEntryPlan {
  readonly claims: readonly DiskClaim[];
  readonly findings: readonly Finding[];
  readonly wipes: readonly StorageStep[];
  readonly arrays: readonly StorageStep[];
  /** Encrypted volumes are created and opened after the arrays, because they may be on one. */
  readonly volumes: readonly StorageStep[];
  readonly filesystems: readonly StorageStep[];
  readonly mounts: readonly DiskMountStep[];
  readonly owned: readonly OwnedStorage[];
  readonly array?: PlannedArray;
}

/** The details of a planned RAID array that a LUKS volume on it needs. */
export interface PlannedArray {
  readonly name: string;
  readonly uuid: string;
  readonly disks: readonly Disk[];
  /** The array's maximum possible size. */
  readonly sizeBytes: number;
  /** The array as found on the disks. It is absent if the array has yet to be created. */
  readonly found?: MdArray;
  /** The time when the array's creation was journalled. */
  readonly createdAtMs?: number;
}

export const emptyStorageEntryPlan: StorageEntryPlan = {
  claims: [],
  findings: [],
  wipes: [],
  arrays: [],
  volumes: [],
  filesystems: [],
  mounts: [],
  owned: [],
};

/**
 * Plans a wipe for a disk that is not the node's and needs one. A disk that an array or mapping holds is wiped even if
 * it shows no data, because the holder must be stopped.
 */
export function planWipeIfNeeded(
  id: string,
  disk: Disk,
  spec: { readonly wipe: boolean },
  ownership: { readonly isOurs: boolean },
  { intents }: Pick<StoragePlanInput, "intents">,
): readonly StorageStep[] {
  if (ownership.isOurs) return [];
  const isWanted = diskHoldsData(disk) || disk.users.length > 0 || (spec.wipe && hasUnfinishedWipe(id, disk, intents));
  return isWanted ? [planDiskWipeStep(id, disk)] : [];
}

export function buildDiskClaims(
  disks: readonly Disk[],
  fieldOf: (index: number) => string,
  wipe: boolean,
  ownership: Pick<StorageOwnership, "isOurs" | "findings"> & Partial<StorageOwnership>,
  findings: readonly Finding[],
): Pick<StorageEntryPlan, "claims" | "findings"> {
  const { isOurs } = ownership;
  const isKept = isOurs && ownership.isPresent === true && ownership.hasFilesystem === true;
  return {
    claims: disks.map((disk, index) => ({ disk, field: fieldOf(index), wipe, isOurs, isKept })),
    findings: [...findings, ...ownership.findings],
  };
}

export function resolveDeviceRefs(
  refs: readonly DeviceRef[],
  listField: string,
  fieldOf: (index: number) => string,
  inventory: DiskInventory,
  findReplacement: (ref: DeviceRef) => DiskIdentity | undefined = () => undefined,
): { readonly disks: readonly Disk[]; readonly findings: readonly Finding[] } {
  const disks: Disk[] = [];
  const findings: Finding[] = [];
  for (const [index, ref] of refs.entries()) {
    const replacement = findReplacement(ref);
    const found = replacement === undefined ? resolveDiskRef(ref, inventory) : findDisk(replacement, inventory);
    if (found.ok) {
      const duplicateIndex = disks.findIndex((disk) => isSameDisk(disk.identity, found.value.identity));
      if (duplicateIndex === -1) disks.push(found.value);
      else findings.push(claimedTwiceError(fieldOf(index), fieldOf(duplicateIndex), found.value));
      if (isKernelName(ref)) findings.push(kernelNameWarning(fieldOf(index), ref, found.value, inventory));
      continue;
    }
    const { code, message, details, hint } = found.error;
    findings.push({
      severity: "error",
      code,
      path: refs.length === 1 ? listField : fieldOf(index),
      message,
      ...(details === undefined ? {} : { details }),
      ...(hint === undefined ? {} : { hint }),
    });
  }
  return { disks, findings };
}

function findDisk(identity: DiskIdentity, inventory: DiskInventory): Result<Disk, AppError> {
  const [disk, ...more] = inventory.disks.filter((each) => isSameDisk(each.identity, identity));
  if (disk !== undefined && more.length === 0) return ok(disk);
  const message = `the disk that replaced the one in the document was not found: ${describeDiskIdentity(identity)}`;
  return fail("disk-not-found", message, { hint: "connect the replacement disk" });
}

const claimedTwiceError = (path: string, earlier: string, disk: Disk): Finding => ({
  severity: "error",
  code: "claimed-twice",
  path,
  message: `disk ${describeDisk(disk)} is already used by ${earlier}`,
  hint: "choose another disk",
});

const isKernelName = (ref: DeviceRef): ref is string => typeof ref === "string" && isUnstableDeviceName(ref);

function kernelNameWarning(path: string, ref: string, disk: Disk, inventory: DiskInventory): Finding {
  const links = listUnsharedLinks(disk, inventory);
  const link = links.find((each) => each.startsWith("/dev/disk/by-id/")) ?? links[0];
  return {
    severity: "warning",
    code: "kernel-name",
    path,
    message: `${ref} may refer to a different disk after a reboot; it is currently ${describeDisk(disk)}`,
    ...(link === undefined ? {} : { hint: `use ${link}` }),
  };
}
