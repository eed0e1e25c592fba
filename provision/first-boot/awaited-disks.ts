/** Decides which disks the installer or the first boot has to wait for before it plans. */
import { formatDeviceRef, parseRaidArrayName } from "../../config/values/device.ts";
import type { DeviceRef, Document } from "../../config/document.ts";
import { findReplacementDisk } from "../../config/storage/replaced-disks.ts";
import { describeDiskIdentity } from "../../disks/describe.ts";
import { isDiskYetToAppear, isPropertySelector, resolveDiskRef } from "../../disks/select.ts";
import { type DisksInUseInventory, type ReplacedDisk, isSameDisk } from "../../lib/core/disk.ts";
import { type DeviceRefField, listDataDeviceRefs } from "../install/data-disk-lint.ts";

export interface AwaitedDisk {
  /** The field and what it asks for, such as `install.disk {serial: S5Y1}`. */
  readonly label: string;
  /** The disks that are present, each with the reason why it does not match. */
  readonly details: readonly string[];
}

const listInstallRefs = ({ install }: Document): DeviceRefField[] =>
  (["disk", "mirror"] as const).flatMap((key) => {
    const device = install?.[key];
    return device === undefined ? [] : [{ path: `install.${key}`, device }];
  });

const listPhysicalDataRefs = (document: Document): DeviceRefField[] =>
  listDataDeviceRefs(document).filter(
    ({ device }) => typeof device !== "string" || parseRaidArrayName(device) === undefined,
  );

/** The installer needs only the system's disks, and the first boot only the data disks. */
export const listRequiredDiskRefs = (document: Document, isInstaller: boolean): readonly DeviceRefField[] =>
  isInstaller ? listInstallRefs(document) : listPhysicalDataRefs(document);

/** Returns true if a disk that appears later could match too. Some disks share their WWN, and with it a by-id link. */
export const canMatchSeveralDisks = (ref: DeviceRef): boolean =>
  typeof ref === "string" ? /^\/dev\/disk\/by-id\/(wwn-|scsi-3|nvme-eui\.)/.test(ref) : ref.serial === undefined;

/**
 * Lists the required disks that are not there yet. The list is empty if a reference has a problem that no further disk
 * can solve, so that the planner reports it at once.
 */
export function findAwaitedDisks(
  document: Document,
  listed: DisksInUseInventory,
  { isInstaller, replaced }: { readonly isInstaller: boolean; readonly replaced: readonly ReplacedDisk[] },
): readonly AwaitedDisk[] {
  // The target of an interrupted installation looks like a system disk until the installer has unmounted it.
  const inventory = isInstaller
    ? { ...listed, disks: listed.disks.map((disk) => ({ ...disk, isSystemDisk: false })) }
    : listed;
  const awaited: AwaitedDisk[] = [];
  for (const field of listRequiredDiskRefs(document, isInstaller)) {
    const { path, device, array } = field;
    const replacement = array === undefined ? undefined : findReplacementDisk(array, device, replaced);
    if (replacement !== undefined) {
      if (inventory.disks.some(({ identity }) => isSameDisk(identity, replacement))) continue;
      const details = [`this disk replaced ${formatDeviceRef(device)}`];
      awaited.push({ label: `${path} (${describeDiskIdentity(replacement)})`, details });
    } else if (isDiskYetToAppear(device, inventory)) awaited.push(describeAwaitedDisk(field, inventory));
    else if (!resolveDiskRef(device, inventory).ok) return [];
  }
  return isInstaller && awaited.length === 0 ? findDataDisksMistakenForTarget(document, inventory) : awaited;
}

/** The installer would refuse a data disk's selector that matches only its own target, although the data disk is late. */
function findDataDisksMistakenForTarget(document: Document, inventory: DisksInUseInventory): AwaitedDisk[] {
  const resolve = ({ device }: DeviceRefField) => {
    const found = resolveDiskRef(device, inventory);
    return found.ok ? [found.value] : [];
  };
  const targets = listInstallRefs(document).flatMap(resolve);
  return listPhysicalDataRefs(document)
    .filter((field) => isPropertySelector(field.device) && resolve(field).some((disk) => targets.includes(disk)))
    .map((field) => ({ label: formatLabel(field), details: ["only the disk that install selects matches"] }));
}

const formatLabel = ({ path, device }: DeviceRefField): string => `${path} ${formatDeviceRef(device)}`;

function describeAwaitedDisk(field: DeviceRefField, inventory: DisksInUseInventory): AwaitedDisk {
  const found = resolveDiskRef(field.device, inventory);
  return { label: formatLabel(field), details: found.ok ? [] : (found.error.details ?? []) };
}
