/** Pure functions that determine which devices may carry a seed and which file on them is the seed. */
import { listDiskAndPartitions } from "../../disks/inventory.ts";
import type { LsblkDevice } from "../../disks/model.ts";

export type SeedLabel = "CORIUM" | "CIDATA";

export interface SeedDevice {
  readonly path: string;
  /** The label and filesystem as udev saw them. A direct probe of the device takes precedence. */
  readonly label?: string;
  readonly filesystem?: string;
  /** True if the device is on the same disk as the live system, which the kernel holds exclusively. */
  readonly isOnBootMedium: boolean;
}

export interface SeedDeviceScan {
  readonly candidates: readonly SeedDevice[];
  /** Devices that have a seed label but are on fixed disks. They are never read. */
  readonly fixed: readonly { readonly path: string; readonly label: SeedLabel }[];
  /** This value changes whenever removable media change. */
  readonly fingerprint: string;
}

/** Accepts a seed label in either case, as cloud-init does, because FAT labels are upper case. */
export function parseSeedLabel(label: string | undefined): SeedLabel | undefined {
  const upper = label?.toUpperCase();
  return upper === "CORIUM" || upper === "CIDATA" ? upper : undefined;
}

/**
 * Finds the devices that may carry a seed. `bootMediaPaths` are the paths of the device that the live system runs from,
 * which is skipped because it is read at its existing mount point.
 */
export function findSeedDevices(tree: readonly LsblkDevice[], bootMediaPaths: readonly string[]): SeedDeviceScan {
  const candidates: SeedDevice[] = [];
  const fixed: { path: string; label: SeedLabel }[] = [];
  const fingerprintParts: unknown[] = [];
  for (const diskNode of tree.filter(({ type }) => type === "disk" || type === "rom")) {
    const nodes = listDiskAndPartitions(diskNode);
    const isOnBootMedium = nodes.some(({ path }) => bootMediaPaths.includes(path));
    for (const node of nodes) {
      const label = parseSeedLabel(node.label);
      if (!isOnBootMedium && !isRemovable(diskNode)) {
        if (label !== undefined) fixed.push({ path: node.path, label });
        continue;
      }
      if (bootMediaPaths.includes(node.path) || node.sizeBytes === 0) continue;
      candidates.push({
        path: node.path,
        isOnBootMedium,
        ...(node.label === undefined ? {} : { label: node.label }),
        ...(node.filesystem === undefined ? {} : { filesystem: node.filesystem }),
      });
      fingerprintParts.push([node.path, node.sizeBytes, node.label, diskNode.sequence]);
    }
  }
  return { candidates, fixed, fingerprint: JSON.stringify(fingerprintParts) };
}

/** Optical drives, USB drives and memory cards are removable. A hypervisor's virtual disk (virtio, SCSI) is not. */
const isRemovable = (diskNode: LsblkDevice): boolean =>
  diskNode.type === "rom" || diskNode.isRemovable || diskNode.isHotplug || diskNode.transport === "usb";

export interface SeedFileListing {
  /** The file type as `find -printf %y` prints it; `f` is a regular file. */
  readonly type: string;
  readonly sizeBytes: number;
  readonly name: string;
}

/** Builds the command that lists the type, size and name of each entry in a directory. */
export function findListingArgv(directory: string): string[] {
  return ["find", directory, "-mindepth", "1", "-maxdepth", "1", "-printf", "%y %s %f\\0"];
}

/** Parses the output of the `findListingArgv` command. */
export const parseFindListing = (stdout: string): readonly SeedFileListing[] =>
  stdout.split("\0").flatMap((entry) => {
    const [, type = "", size, name = ""] = /^(\S) (\d+) (.+)$/s.exec(entry) ?? [];
    return name === "" ? [] : [{ type, sizeBytes: Number(size), name }];
  });

export const SEED_FILE_NAMES: Readonly<Record<SeedLabel, string>> = { CORIUM: "config.yaml", CIDATA: "user-data" };

/**
 * The match is lenient because ISO 9660 without Rock Ridge or Joliet has neither lower case nor hyphens, and FAT keeps
 * whatever case it was given.
 */
export const chooseSeedFile = (wanted: string, files: readonly SeedFileListing[]): SeedFileListing | undefined =>
  files.find(({ name }) => name === wanted) ??
  files.find(({ name }) => name.toLowerCase().replaceAll("_", "-") === wanted);
