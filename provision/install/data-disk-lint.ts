/** Checks that the document does not use an installation target as a data disk too. */
import { parseRaidArrayName, isUnstableDeviceName } from "../../config/values/device.ts";
import type { DeviceRef, Document } from "../../config/document.ts";
import { describeDisk } from "../../disks/describe.ts";
import { resolveDiskRef } from "../../disks/select.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";

export type DataStorageSections = Partial<Pick<Document, "disks" | "raid" | "luks">>;

/**
 * Refuses a data device that resolves to an installation target. The first boot would otherwise detect the conflict
 * only after the disk's contents were destroyed. A selector that also matches another disk is accepted, because it will
 * mean that disk after the installation; so is a kernel name, which may change.
 */
export function lintSystemDiskNotUsedForData(
  document: DataStorageSections,
  targets: readonly { readonly field: string; readonly disk: Disk }[],
  inventory: DiskInventory,
): readonly Finding[] {
  return listDataDeviceRefs(document).flatMap(({ path, device }): Finding[] => {
    if (typeof device === "string" && (isUnstableDeviceName(device) || parseRaidArrayName(device) !== undefined))
      return [];
    const found = resolveDiskRef(device, inventory);
    const target = found.ok ? targets.find(({ disk }) => disk === found.value) : undefined;
    if (target === undefined) return [];
    const message = `disk ${describeDisk(target.disk)} is already used by ${target.field}`;
    return [{ severity: "error", code: "claimed-twice", path, message, hint: "choose another disk" }];
  });
}

/** A reference to a disk, with the document field that holds it. */
export interface DeviceRefField {
  readonly path: string;
  readonly device: DeviceRef;
  /** The name of the RAID array, if the disk is a member or a spare. */
  readonly array?: string;
}

export function listDataDeviceRefs(document: DataStorageSections): readonly DeviceRefField[] {
  const { disks = [], raid = [], luks = [] } = document;
  const list = (path: string, devices: readonly DeviceRef[]) =>
    devices.map((device, index) => ({ path: `${path}[${index}]`, device }));
  return [
    ...disks.map(({ device }, index) => ({ path: `disks[${index}].device`, device })),
    ...raid.flatMap(({ name, devices, spares }, index) =>
      [...list(`raid[${index}].devices`, devices), ...list(`raid[${index}].spares`, spares)].map((field) => ({
        ...field,
        array: name,
      })),
    ),
    ...luks.map(({ device }, index) => ({ path: `luks[${index}].device`, device })),
  ];
}
