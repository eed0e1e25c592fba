/** Plans one encrypted volume, either on its own disk or on one of the document's arrays. */
import { arrayName } from "../../config/device.ts";
import type { LuksSpec, RaidSpec } from "../../config/document.ts";
import { filesystemLabel } from "../../disks/label.ts";
import type { DiskMountStep } from "../../disks/model.ts";
import { filesystemStep, stepDevice } from "../../disks/plan.ts";
import { cryptsetupUnit, mappingPath } from "../../luks/argv.ts";
import { lintTpm } from "../../luks/lint.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { TpmFacts } from "../../luks/model.ts";
import type { VolumeOrder } from "../../luks/plan.ts";
import { crypttabStep, enrollStep, formatStep, headerLabel, keyStep, openStep } from "../../luks/plan.ts";
import { arrayPath } from "../../raid/argv.ts";
import { findArrayWith } from "../../raid/plan.ts";
import { mountStep } from "./mount-plan.ts";
import { LUKS_HEADER_BYTES, lintRoom } from "./capacity-lint.ts";
import type { Part, PlannedArray, StorageInput, StorageStep } from "./part-plan.ts";
import { claimed, nothing, resolve, wipeOf } from "./part-plan.ts";
import { OWN_HINT } from "./ownership.ts";
import type { VolumePlace, VolumeStanding } from "./volume-ownership.ts";
import { arrayPlace, diskPlace, LUKS, volumeStanding } from "./volume-ownership.ts";

const noTpm: TpmFacts = { isEfi: false, isSecureBoot: false, isAcknowledged: false };

export function planVolume(spec: LuksSpec, field: string, arrays: readonly PlannedArray[], input: StorageInput): Part {
  const path = `${field}.device`;
  const tpm = spec.unlock === "tpm2" ? lintTpm(spec.name, `${field}.unlock`, input.volumes?.tpm ?? noTpm) : [];
  const arrayNameInRef = typeof spec.device === "string" ? arrayName(spec.device) : undefined;
  if (arrayNameInRef !== undefined) {
    const array = arrays.find((each) => each.name === arrayNameInRef);
    // The array's own plan has already reported an error.
    if (array === undefined) return { ...nothing, findings: tpm };
    const location = arrayPlace(array);
    const ownership = volumeStanding(spec, field, location, input);
    const device = { path: arrayPath(array.uuid) };
    const findings = [...tpm, ...ownership.findings, ...lintVolumeCapacity(spec, path, array.sizeBytes, ownership)];
    return { ...nothing, findings, ...planVolumeSteps(spec, device, location, ownership, input) };
  }
  const resolved = resolve([spec.device], path, () => path, input.inventory);
  const [disk] = resolved.disks;
  if (disk === undefined) return { ...nothing, findings: [...tpm, ...resolved.findings] };
  const location = diskPlace(disk);
  const ownership = volumeStanding(spec, field, location, input);
  return {
    ...nothing,
    ...claimed([disk], () => path, spec.wipe, ownership, [
      ...tpm,
      ...resolved.findings,
      ...lintVolumeCapacity(spec, path, disk.sizeBytes, ownership),
    ]),
    wipes: wipeOf(`luks:${spec.name}:wipe`, disk, spec, ownership, input),
    ...planVolumeSteps(spec, stepDevice(disk), location, ownership, input),
  };
}

/**
 * Refuses to wipe an earlier installation's array that holds a volume with the same name. The volume cannot be adopted,
 * because it cannot be inspected until the array runs, but `wipe: true` in the document is not enough to destroy it.
 */
export function lintVolumesOn(
  spec: RaidSpec,
  field: string,
  disks: readonly Disk[],
  { document, inventory, ownLossSinceMs }: StorageInput,
): readonly Finding[] {
  if (!spec.wipe || ownLossSinceMs !== undefined) return [];
  return document.luks.flatMap(({ name, device }): Finding[] => {
    if (typeof device !== "string" || arrayName(device) !== spec.name) return [];
    const array = findArrayWith(spec, { type: LUKS, label: headerLabel(name) }, disks, inventory);
    if (array === undefined) return [];
    const message = `array ${spec.name} (${array.uuid}) holds volume ${name} of an earlier installation, which is not taken over: it can't be opened before the array runs`;
    return [{ severity: "error", code: "own-data", path: `${field}.devices`, message, hint: OWN_HINT }];
  });
}

const lintVolumeCapacity = (
  { name, filesystem }: LuksSpec,
  path: string,
  sizeBytes: number,
  { isThere }: VolumeStanding,
): readonly Finding[] =>
  isThere ? [] : lintRoom(`volume ${name} will have`, path, sizeBytes - LUKS_HEADER_BYTES, filesystem);

function planVolumeSteps(
  spec: LuksSpec,
  device: VolumeOrder["device"],
  location: VolumePlace,
  ownership: VolumeStanding,
  input: StorageInput,
): Pick<Part, "volumes" | "filesystems" | "mounts" | "owned"> {
  const { name, unlock, filesystem } = spec;
  const volume: VolumeOrder = {
    name,
    unlock,
    device,
    deviceName: location.name,
    uuid: ownership.uuid ?? input.uuid(),
    disks: location.disks,
  };
  const volumes: StorageStep[] = [
    ...(unlock === "passphrase" ? [keyStep(volume, `luks[${name}].${keyField(spec)}`)] : []),
    ...(ownership.isThere ? [] : [formatStep(volume)]),
    // An adopted volume is not enrolled again, so it keeps any other keys that its owner added.
    ...(unlock === "tpm2" && !ownership.isFound ? [enrollStep(volume)] : []),
    crypttabStep(volume),
    openStep(volume),
  ];
  const record = { kind: "luks", name, uuid: volume.uuid, disks: location.disks } as const;
  if (filesystem === "none") return { volumes, filesystems: [], mounts: [], owned: [record] };
  const uuid = ownership.filesystemUuid ?? input.uuid();
  const mkfsStep = filesystemStep({
    id: `luks:${name}:filesystem`,
    device: { path: mappingPath(name) },
    deviceName: `volume ${name}`,
    filesystem,
    uuid,
    label: filesystemLabel(name, filesystem),
    disks: location.disks,
  });
  return {
    volumes,
    filesystems: ownership.hasFilesystem ? [] : [mkfsStep],
    mounts: planMount(spec, filesystem, uuid, input),
    owned: [{ ...record, filesystemUuid: uuid }],
  };
}

const keyField = (spec: LuksSpec): string => (spec.passphrase === undefined ? "passphraseFrom" : "passphrase");

function planMount(
  { name, mountPoint: point }: LuksSpec,
  filesystem: "ext4" | "xfs",
  uuid: string,
  { document }: StorageInput,
): readonly DiskMountStep[] {
  if (point === undefined) return [];
  // Names are unique only within a kind of storage, but step ids must be unique across the plan.
  const isShared = [...document.disks, ...document.raid].some(
    (other) => other.name === name && other.mountPoint !== undefined,
  );
  const id = isShared ? `mount:luks:${name}` : `mount:${name}`;
  const { role } = document;
  return [mountStep({ id, name, point, uuid, filesystem, role, volumeUnit: cryptsetupUnit(name) })];
}
