/**
 * Plans the storage steps from the document, the disk inventory and the node's records. The planner is pure, and the
 * order in which disks were discovered does not affect it. If any finding is an error no steps are planned, so a
 * document is never half applied.
 */
import { findReplacementDisk } from "../../config/storage/replaced-disks.ts";
import type { DeviceRef, DiskSpec, RaidSpec } from "../../config/document.ts";
import { describeDisk, describeDiskIdentity } from "../../disks/describe.ts";
import { buildFilesystemLabel } from "../../disks/label.ts";
import { type DiskClaim, lintDisksClaimedByDocument } from "../../disks/lint.ts";
import type { DiskMountStep } from "../../disks/model.ts";
import { compareMountDepth } from "../../disks/mount.ts";
import { planFilesystemStep, diskToStepTargetDevice } from "../../disks/plan.ts";
import type { Disk, DiskIdentity, DiskInventory, OwnedStorage } from "../../lib/core/disk.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import { arrayDevicePath, toMdadmUuid } from "../../raid/argv.ts";
import { lintRaidArray } from "../../raid/lint.ts";
import { planRaidAssembleStep, planRaidConfigStep, planRaidCreateStep, findArrayByUuid } from "../../raid/plan.ts";
import {
  lintStaleK0sMounts,
  planMountStep,
  findStaleMounts,
  planUnmountSteps,
  inventoryAfterUnmounting,
} from "../../render/mount-plan.ts";
import type { StorageEntryPlan, StoragePlanInput, StorageStep } from "./entry-plan.ts";
import { maxArrayCapacityBytes, lintFilesystemCapacity } from "./capacity-lint.ts";
import { buildDiskClaims, emptyStorageEntryPlan, resolveDeviceRefs, planWipeIfNeeded } from "./entry-plan.ts";
import {
  determineArrayOwnership,
  findStorageCreationIntent,
  determineDiskOwnership,
  incompleteStorageError,
} from "./ownership.ts";
import { lintEarlierVolumesOnArray, planLuksVolume } from "./volume-plan.ts";

export interface StoragePlan {
  readonly steps: readonly StorageStep[];
  readonly findings: readonly Finding[];
  /** The ownership records to save after the steps have run, and not before. */
  readonly owned: readonly OwnedStorage[];
  /** The disks that the document selects, even if the plan is refused. */
  readonly claims: readonly DiskClaim[];
}

export function planStorage(originalInput: StoragePlanInput): StoragePlan {
  const { document, written = [], hasK0sRecord = false } = originalInput;
  // These mounts do not make a disk busy: each is either on a disk that is kept as it is, or is unmounted before
  // anything else happens.
  const input = { ...originalInput, inventory: inventoryAfterUnmounting(originalInput.inventory, written) };
  const { inventory } = input;
  const parts = [
    ...document.disks.map((spec, index) => planDisk(spec, `disks[${index}]`, input)),
    ...document.raid.map((spec, index) => planArray(spec, `raid[${index}]`, input)),
  ];
  const arrays = parts.flatMap((part) => part.array ?? []);
  parts.push(...document.luks.map((spec, index) => planLuksVolume(spec, `luks[${index}]`, arrays, input)));
  const mounts = parts.flatMap((part) => part.mounts).toSorted((a, b) => compareMountDepth(a.point, b.point));
  const stale = findStaleMounts(written, mounts);
  const claims = parts.flatMap((part) => part.claims);
  const findings = [
    ...lintMountPointsEmpty(input),
    ...lintStaleK0sMounts(stale, hasK0sRecord),
    ...parts.flatMap((part) => part.findings),
    ...lintDisksClaimedByDocument(claims, inventory),
    ...lintDuplicateUuids(parts, inventory),
  ];
  if (hasErrors(findings)) return { steps: [], findings, owned: [], claims };
  return {
    steps: [
      ...planUnmountSteps(stale),
      ...parts.flatMap((part) => part.wipes),
      ...parts.flatMap((part) => part.arrays),
      ...parts.flatMap((part) => part.volumes),
      ...parts.flatMap((part) => part.filesystems),
      ...mounts,
    ],
    findings,
    owned: parts.flatMap((part) => part.owned),
    claims,
  };
}

/**
 * Refuses storage that is mounted or opened by UUID if another disk has the same UUID, because either of the two might
 * be written.
 */
function lintDuplicateUuids(parts: readonly StorageEntryPlan[], inventory: DiskInventory): Finding[] {
  // These disks do not count as copies, because they are either wiped before anything is mounted or refused.
  const disksToOverwrite = new Set(
    parts.flatMap(({ claims }) => claims.flatMap(({ isOurs, disk }) => (isOurs ? [] : [disk]))),
  );
  return parts.flatMap(({ claims, owned }) => {
    const [claim] = claims;
    const [record] = owned;
    if (claim === undefined || record === undefined || record.kind === "raid" || !hasUuid(claim.disk, record.uuid))
      return [];
    return inventory.disks
      .filter((disk) => disk !== claim.disk && !disksToOverwrite.has(disk) && hasUuid(disk, record.uuid))
      .map((disk): Finding => {
        const message = `disk ${describeDisk(disk)} contains a copy of ${describeDisk(claim.disk)} with the same UUID ${record.uuid}`;
        return {
          severity: "error",
          code: "same-uuid",
          path: claim.field,
          message,
          hint: "disconnect the cloned disk",
        };
      });
  });
}

const hasUuid = ({ signatures }: Disk, uuid: string): boolean => signatures.some((each) => each.uuid === uuid);

/** The mount step also refuses a mount point that is not empty, but by then disks have already been wiped. */
function lintMountPointsEmpty({ document, hidden = new Map() }: StoragePlanInput): Finding[] {
  return (["disks", "raid", "luks"] as const).flatMap((kind) =>
    document[kind].flatMap(({ mountPoint = "" }, index): Finding[] => {
      const names = hidden.get(mountPoint) ?? [];
      if (names.length === 0) return [];
      const shown = [...names.slice(0, 3), ...(names.length > 3 ? [`${names.length - 3} more`] : [])].join(", ");
      return [
        {
          severity: "error",
          code: "point-not-empty",
          path: `${kind}[${index}].mountPoint`,
          message: `${mountPoint} is not empty, and the mount would hide its contents: ${shown}`,
          hint: "choose another mount point",
        },
      ];
    }),
  );
}

function planDisk(spec: DiskSpec, field: string, input: StoragePlanInput): StorageEntryPlan {
  const resolved = resolveDeviceRefs([spec.device], `${field}.device`, () => `${field}.device`, input.inventory);
  const [disk] = resolved.disks;
  if (disk === undefined) return { ...emptyStorageEntryPlan, findings: resolved.findings };
  const ownership = determineDiskOwnership(spec, field, disk, input);
  const capacityFindings = ownership.hasFilesystem
    ? []
    : lintFilesystemCapacity(`disk ${describeDisk(disk)} has`, `${field}.device`, disk.sizeBytes, spec.filesystem);
  const findings = [...resolved.findings, ...capacityFindings];
  const part = {
    ...emptyStorageEntryPlan,
    ...buildDiskClaims([disk], () => `${field}.device`, spec.wipe, ownership, findings),
  };
  const wipes = planWipeIfNeeded(`disk:${spec.name}:wipe`, disk, spec, ownership, input);
  if (spec.filesystem === "none") {
    // A raw disk carries no signature of the node, so this UUID exists only in the record.
    const raw = {
      kind: "disk",
      name: spec.name,
      uuid: ownership.uuid ?? input.uuid(),
      disks: [disk.identity],
    } as const;
    return { ...part, wipes, owned: [raw] };
  }

  const { filesystem } = spec;
  const uuid = ownership.filesystemUuid ?? input.uuid();
  const mkfsStep = planFilesystemStep({
    id: `disk:${spec.name}:filesystem`,
    device: diskToStepTargetDevice(disk),
    deviceName: `disk ${describeDisk(disk)}`,
    filesystem,
    uuid,
    label: buildFilesystemLabel(spec.name, filesystem),
    disks: [disk.identity],
  });
  // Names are unique only within a kind of storage, but step ids must be unique across the plan.
  const isShared = input.document.raid.some((other) => other.name === spec.name && other.mountPoint !== undefined);
  const id = isShared ? `mount:disk:${spec.name}` : `mount:${spec.name}`;
  return {
    ...part,
    wipes,
    filesystems: ownership.hasFilesystem ? [] : [mkfsStep],
    mounts: planMount(spec, id, uuid, filesystem, input),
    owned: [{ kind: "disk", name: spec.name, uuid, filesystemUuid: uuid, disks: [disk.identity] }],
  };
}

function planArray(spec: RaidSpec, field: string, input: StoragePlanInput): StorageEntryPlan {
  const fieldOf = (index: number): string =>
    index < spec.devices.length ? `${field}.devices[${index}]` : `${field}.spares[${index - spec.devices.length}]`;
  const findReplacement = (ref: DeviceRef): DiskIdentity | undefined =>
    findReplacementDisk(spec.name, ref, input.replaced ?? []);
  const refs = [...spec.devices, ...spec.spares];
  const resolved = resolveDeviceRefs(refs, `${field}.devices`, fieldOf, input.inventory, findReplacement);
  const { disks } = resolved;
  if (disks.length < spec.devices.length + spec.spares.length)
    return {
      ...emptyStorageEntryPlan,
      findings: [...resolved.findings, ...lintMissingMembers(spec.name, field, input)],
    };
  const members = disks.slice(0, spec.devices.length);
  const spares = disks.slice(spec.devices.length);
  const ownership = determineArrayOwnership(spec, field, disks, input);
  const sizeBytes = maxArrayCapacityBytes(spec.level, members);
  const capacityFindings = ownership.hasFilesystem
    ? []
    : lintFilesystemCapacity(`array ${spec.name} will have`, `${field}.devices`, sizeBytes, spec.filesystem);
  const findings = [
    ...resolved.findings,
    ...lintRaidArray(spec, field, members, spares),
    ...capacityFindings,
    ...(ownership.isOurs ? [] : lintEarlierVolumesOnArray(spec, field, disks, input)),
  ];
  const part = { ...emptyStorageEntryPlan, ...buildDiskClaims(disks, fieldOf, spec.wipe, ownership, findings) };

  const uuid = ownership.uuid ?? toMdadmUuid(input.uuid());
  const wipes = disks.flatMap((disk, index) =>
    planWipeIfNeeded(`raid:${spec.name}:wipe:${index}`, disk, spec, ownership, input),
  );
  const startStep = ownership.isPresent
    ? planRaidAssembleStep(spec.name, uuid, disks)
    : planRaidCreateStep(spec, uuid, members, spares);
  const arrays = [startStep, planRaidConfigStep(spec.name, uuid, disks.length)];
  const identities = disks.map((disk) => disk.identity);
  const record = { kind: "raid", name: spec.name, uuid, disks: identities } as const;
  const found = ownership.isPresent ? findArrayByUuid(input.inventory, uuid) : undefined;
  const created = findStorageCreationIntent(`raid:${spec.name}:create`, identities, input.intents);
  const array = {
    name: spec.name,
    uuid,
    disks,
    sizeBytes,
    ...(found === undefined ? {} : { found }),
    ...(created === undefined ? {} : { createdAtMs: created.openedAtMs }),
  };
  if (spec.filesystem === "none") return { ...part, wipes, arrays, owned: [record], array };

  const { filesystem } = spec;
  const filesystemUuid = ownership.filesystemUuid ?? input.uuid();
  const mkfsStep = planFilesystemStep({
    id: `raid:${spec.name}:filesystem`,
    device: { path: arrayDevicePath(uuid) },
    deviceName: `array ${spec.name}`,
    filesystem,
    uuid: filesystemUuid,
    label: buildFilesystemLabel(spec.name, filesystem),
    disks: identities,
  });
  return {
    ...part,
    wipes,
    arrays,
    filesystems: ownership.hasFilesystem ? [] : [mkfsStep],
    mounts: planMount(spec, `mount:${spec.name}`, filesystemUuid, filesystem, input).map((step) => ({
      ...step,
      isOnArray: true,
    })),
    owned: [{ ...record, filesystemUuid }],
  };
}

/**
 * Names the missing members from the array's record, because the document's selector can only report that nothing
 * matches.
 */
function lintMissingMembers(name: string, field: string, { owned, inventory }: StoragePlanInput): Finding[] {
  const record = owned.find((each) => each.kind === "raid" && each.name === name);
  return (record?.disks ?? [])
    .filter((one) => !inventory.disks.some((disk) => isSameDisk(disk.identity, one)))
    .map((one) =>
      incompleteStorageError(
        `${field}.devices`,
        `array ${name}, which this node created, is missing a member (${describeDiskIdentity(one)})`,
      ),
    );
}

function planMount(
  spec: DiskSpec | RaidSpec,
  id: string,
  uuid: string,
  filesystem: "ext4" | "xfs",
  input: StoragePlanInput,
): readonly DiskMountStep[] {
  if (spec.mountPoint === undefined) return [];
  const { name, mountPoint: point } = spec;
  return [planMountStep({ id, name, point, uuid, filesystem, role: input.document.role })];
}
