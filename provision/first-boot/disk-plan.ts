/** Pure functions that tell an operator which disks the installation and the first boot would write. */
import type { FirstBootDisk, InstallOffer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { parseRaidArrayName } from "../../config/values/device.ts";
import { formatInstallLine } from "../../config/edit/with-install.ts";
import { describeDisk, describeDiskContent, diskHoldsData } from "../../disks/describe.ts";
import { resolveDiskRef } from "../../disks/select.ts";
import { takeDiskSnapshot } from "../../disks/snapshot.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { systemMappingName } from "../../luks/system/model.ts";
import { type DiskInstallState, getDiskInstallState } from "../install/ownership.ts";
import type { BootstrapPlan } from "./plan.ts";

export interface InstallTarget {
  readonly field: "install.disk" | "install.mirror";
  readonly disk: Disk;
}

/** Returns the disks that `install` selects. The install planner reports a selector that selects none. */
export function findInstallTargets({ install }: Pick<Document, "install">, inventory: DiskInventory): InstallTarget[] {
  return (["disk", "mirror"] as const).flatMap((key) => {
    const ref = install?.[key];
    const found = ref === undefined ? undefined : resolveDiskRef(ref, inventory);
    return found?.ok === true ? [{ field: `install.${key}` as const, disk: found.value }] : [];
  });
}

/**
 * Predicts the disks that the first boot finds. The installer reboots by itself, so the boot media is still connected,
 * as an ordinary disk.
 */
export function predictInventoryAfterInstall(
  inventory: DiskInventory,
  targets: readonly InstallTarget[],
  { isEncrypted = false }: { readonly isEncrypted?: boolean } = {},
): DiskInventory {
  const users = isEncrypted ? [{ kind: "dm" as const, name: systemMappingName("state"), isBusy: true }] : [];
  const erasedPaths = targets.flatMap(({ disk }) => [disk, ...disk.partitions].map(({ path }) => path));
  const predictDisk = (disk: Disk): Disk => {
    if (disk.isBootMedium) return { ...disk, isBootMedium: false, isSystemDisk: false, users: [] };
    if (!targets.some((target) => target.disk === disk)) return disk;
    const signatures =
      targets.length > 1 ? [{ type: "linux_raid_member", device: disk.path, where: "partitions" }] : [];
    return { ...disk, isSystemDisk: true, partitions: [], users, signatures };
  };
  return {
    ...inventory,
    disks: inventory.disks.map(predictDisk),
    arrays: inventory.arrays
      .map((array) => ({ ...array, memberPaths: array.memberPaths.filter((path) => !erasedPaths.includes(path)) }))
      .filter(({ memberPaths }) => memberPaths.length > 0),
  };
}

export const listSystemDisks = (targets: readonly InstallTarget[], findings: readonly Finding[]): FirstBootDisk[] =>
  targets.map(({ field, disk }) =>
    toPlannedDisk(disk, field, field === "install.disk" ? "system" : "system mirror", {
      refusals: findRefusals(field, findings),
      isReused: false,
    }),
  );

export function listDataDisks(
  document: Document,
  { claims, findings, storageSteps }: Pick<BootstrapPlan, "claims" | "findings" | "storageSteps">,
): FirstBootDisk[] {
  // An array that is kept may still get a new volume or filesystem.
  const destroyed = storageSteps.flatMap((step) => step.destroys ?? []);
  return claims.map(({ disk, field, isOurs }) =>
    toPlannedDisk(disk, field, describeDataUse(document, field), {
      refusals: findRefusals(field, findings),
      isReused: isOurs && !destroyed.some((identity) => isSameDisk(identity, disk.identity)),
    }),
  );
}

/** An error counts for a disk if it names the disk's field or one that contains it, such as `raid[0].devices`. */
const findRefusals = (field: string, findings: readonly Finding[]): readonly Finding[] =>
  findings.filter(
    ({ severity, path }) =>
      severity === "error" && (field === path || field.startsWith(`${path}.`) || field.startsWith(`${path}[`)),
  );

/** The refusals that `--wipe-own` lifts. */
const OWN_DATA_CODES: ReadonlySet<string> = new Set(["installed", "own-data", "own-differs", "own-incomplete"]);

const INSTALLATION_CONTENT: Partial<Record<DiskInstallState, string>> = {
  installed: "a Corium installation",
  "half-made": "an unfinished Corium installation",
};

function toPlannedDisk(
  disk: Disk,
  field: string,
  use: string,
  { refusals, isReused }: { readonly refusals: readonly Finding[]; readonly isReused: boolean },
): FirstBootDisk {
  const { model, serial } = disk.identity;
  const isRefused = refusals.length > 0;
  const overwritten = diskHoldsData(disk) || disk.users.length > 0 ? "erased" : "blank";
  return {
    device: disk.path,
    description: describeDisk(disk),
    ...(model === undefined ? {} : { model }),
    ...(serial === undefined ? {} : { serial }),
    sizeBytes: disk.sizeBytes,
    use,
    effect: isRefused ? "refused" : isReused ? "reused" : overwritten,
    ...(isRefused && refusals.every(({ code }) => OWN_DATA_CODES.has(code)) && { needsWipeOwn: true }),
    content: INSTALLATION_CONTENT[getDiskInstallState(disk)] ?? describeDiskContent(disk),
    field,
    snapshot: takeDiskSnapshot(disk),
  };
}

/** Describes the storage entry that a field such as `raid[0].spares[1]` belongs to. */
function describeDataUse({ disks, raid, luks }: Document, field: string): string {
  const [, section, index] = /^(\w+)\[(\d+)\]/.exec(field) ?? [];
  const describe = (kind: string, { name, mountPoint }: { readonly name: string; readonly mountPoint?: string }) =>
    `${kind} ${name}${mountPoint === undefined ? "" : ` at ${mountPoint}`}`;
  const array = section === "raid" ? raid[Number(index)] : undefined;
  if (array !== undefined) {
    const volumes = luks.filter(
      ({ device }) => typeof device === "string" && parseRaidArrayName(device) === array.name,
    );
    return [
      describe(`${field.includes(".spares") ? "spare" : "member"} of RAID ${array.level} array`, array),
      ...volumes.map((volume) => describe("with encrypted volume", volume)),
    ].join(", ");
  }
  const entry = (section === "luks" ? luks : disks)[Number(index)];
  return entry === undefined ? field : describe(section === "luks" ? "encrypted volume" : "data disk", entry);
}

/** Warns about installations that stay on other disks, because the firmware may boot one of them instead. */
export const lintOtherInstallations = (inventory: DiskInventory, written: readonly FirstBootDisk[]): Finding[] =>
  inventory.disks
    .filter((disk) => getDiskInstallState(disk) === "installed" && !written.some(({ device }) => device === disk.path))
    .map((disk) => ({
      severity: "warning",
      code: "other-installation",
      path: "install",
      message: `disk ${describeDisk(disk)} contains another Corium installation, which is kept, and which the machine may boot instead of the new one`,
      hint: "to use that installation, remove the boot media and reboot; otherwise disconnect or erase that disk",
    }));

/**
 * Returns an `install` line for the smallest blank disk, which leaves the larger ones for data. It never suggests
 * erasing a disk: that choice is the operator's.
 */
export function suggestInstallLine(offers: readonly InstallOffer[]): string | undefined {
  const [best] = offers
    .filter(({ isAccepted, consent }) => isAccepted && consent === "none")
    .toSorted((a, b) => a.sizeBytes - b.sizeBytes);
  return best?.ref === undefined ? undefined : formatInstallLine({ disk: best.ref, wipe: false });
}
