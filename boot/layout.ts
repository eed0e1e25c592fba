/**
 * The partition table of an installed disk. Numbers, names, order and sizes are a contract
 * (docs/development/node-internals.md, "Disk layout"): upgrades, GRUB and the initramfs rely on them.
 */
import { fail } from "../lib/core/app-error.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { ok } from "../lib/core/result.ts";
import type { Result } from "../lib/core/result.ts";

const MIB = 1024 * 1024;

/** Every partition starts and ends on a multiple of this, whatever the sector size. */
export const PARTITION_ALIGNMENT_BYTES = MIB;

export const BIOS_PARTITION_BYTES = MIB;

/** Below this size a node has no space for container images, so the disk is refused. */
export const MIN_DATA_PARTITION_BYTES = 2048 * MIB;

/**
 * The mkfs.ext4 options for a boot partition. GRUB's ext2 driver reads neither a journal nor the features that mke2fs
 * added recently. It also looks up each block separately, so the options force large blocks where mke2fs would choose
 * small ones for a filesystem of this size.
 */
export const GRUB_COMPATIBLE_EXT4_OPTIONS = [
  "-b",
  "4096",
  "-O",
  "^has_journal,^metadata_csum_seed,^orphan_file,^64bit",
] as const;

const BIOS_BOOT = "21686148-6449-6e6f-744e-656564454649";
const EFI_SYSTEM = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b";
/**
 * The generic Linux data type is deliberate: systemd-gpt-auto-generator would automatically mount the root, /usr and
 * /var types.
 */
const LINUX_DATA = "0fc63daf-8483-4772-8e79-3d69d8477de4";

export type PartitionRole = "bios" | "esp" | "bootA" | "bootB" | "rootA" | "rootB" | "state" | "data";

interface PartitionKind {
  readonly role: PartitionRole;
  readonly number: number;
  readonly name: string;
  readonly typeGuid: string;
}

/** The partitions of a system disk, ordered by partition number. */
export const SYSTEM_PARTITIONS: readonly PartitionKind[] = [
  { role: "bios", number: 1, name: "corium-bios", typeGuid: BIOS_BOOT },
  { role: "esp", number: 2, name: "corium-esp", typeGuid: EFI_SYSTEM },
  { role: "bootA", number: 3, name: "corium-boot-a", typeGuid: LINUX_DATA },
  { role: "bootB", number: 4, name: "corium-boot-b", typeGuid: LINUX_DATA },
  { role: "rootA", number: 5, name: "corium-root-a", typeGuid: LINUX_DATA },
  { role: "rootB", number: 6, name: "corium-root-b", typeGuid: LINUX_DATA },
  { role: "state", number: 7, name: "corium-state", typeGuid: LINUX_DATA },
  { role: "data", number: 8, name: "corium-data", typeGuid: LINUX_DATA },
];

/** The boot and root partitions that belong to each A/B slot. */
export const SLOT_PARTITION_ROLES = {
  A: { boot: "bootA", root: "rootA" },
  B: { boot: "bootB", root: "rootB" },
} as const;

export interface DiskLayoutInput {
  readonly diskSizeBytes: number;
  /** The logical sector size, 512 or 4096. Always read it from the disk instead of assuming it. */
  readonly sectorBytes: number;
  /**
   * The size of the root image (squashfs and verity tree). A slot is twice as large, to leave space for future images.
   */
  readonly rootImageBytes: number;
  readonly diskGuid: string;
  /**
   * One UUID for each partition. They are chosen before anything is written, so that they can be journalled as the
   * intent.
   */
  readonly partUuids: Readonly<Record<PartitionRole, string>>;
}

export interface LayoutPartition extends PartitionKind {
  /** The partition UUID in lower case, as in /dev/disk/by-partuuid. */
  readonly partUuid: string;
  readonly startBytes: number;
  readonly sizeBytes: number;
}

export interface DiskLayout {
  readonly diskGuid: string;
  readonly sectorBytes: number;
  readonly partitions: readonly LayoutPartition[];
}

const roundUp = (value: number): number => Math.ceil(value / PARTITION_ALIGNMENT_BYTES) * PARTITION_ALIGNMENT_BYTES;
const roundDown = (value: number): number => Math.floor(value / PARTITION_ALIGNMENT_BYTES) * PARTITION_ALIGNMENT_BYTES;

/** Returns the size of each root partition on a disk that is installed with an image of the given size. */
export const rootPartitionSizeBytes = (rootImageBytes: number): number => roundUp(2 * rootImageBytes);

function fixedSizeBytes(role: Exclude<PartitionRole, "data">, rootImageBytes: number): number {
  switch (role) {
    case "bios":
      return BIOS_PARTITION_BYTES;
    case "esp":
      return 512 * MIB;
    case "bootA":
    case "bootB":
      return 256 * MIB;
    case "rootA":
    case "rootB":
      return rootPartitionSizeBytes(rootImageBytes);
    case "state":
      return 1024 * MIB;
    default:
      return role satisfies never;
  }
}

/**
 * Returns the size of the GPT header plus 16 KiB of entries, which is mirrored at the end of the disk. With the
 * protective MBR the table ends at LBA 34 for 512-byte sectors and at LBA 6 for 4096-byte sectors.
 */
export const gptTableSizeBytes = (sectorBytes: number): number => sectorBytes + 16_384;

/** Returns the size of the smallest disk that this root image can be installed on. */
export function minimumDiskSizeBytes(rootImageBytes: number, sectorBytes: number): number {
  const fixed = SYSTEM_PARTITIONS.map(({ role }) => (role === "data" ? 0 : fixedSizeBytes(role, rootImageBytes)));
  const sum = fixed.reduce((total, size) => total + size, PARTITION_ALIGNMENT_BYTES);
  return sum + MIN_DATA_PARTITION_BYTES + gptTableSizeBytes(sectorBytes);
}

/**
 * Computes the start and size of every partition. Refuses a disk that is too small and reports the required and actual
 * size.
 */
export function planDiskLayout(input: DiskLayoutInput): Result<DiskLayout, AppError> {
  const { diskSizeBytes, sectorBytes, rootImageBytes } = input;
  if (sectorBytes !== 512 && sectorBytes !== 4096) {
    return fail("sector-size", `unsupported sector size: ${sectorBytes} bytes`, {
      hint: "use a disk with 512-byte or 4096-byte sectors",
    });
  }
  const needed = minimumDiskSizeBytes(rootImageBytes, sectorBytes);
  if (diskSizeBytes < needed) {
    return fail(
      "disk-too-small",
      `the disk is too small: it has ${diskSizeBytes} bytes, but at least ${needed} are required`,
      {
        hint: "choose a larger disk",
      },
    );
  }
  const endBytes = roundDown(diskSizeBytes - gptTableSizeBytes(sectorBytes));
  let startBytes = PARTITION_ALIGNMENT_BYTES;
  const partitions = SYSTEM_PARTITIONS.map((kind): LayoutPartition => {
    const sizeBytes = kind.role === "data" ? endBytes - startBytes : fixedSizeBytes(kind.role, rootImageBytes);
    const partition = { ...kind, partUuid: input.partUuids[kind.role].toLowerCase(), startBytes, sizeBytes };
    startBytes += sizeBytes;
    return partition;
  });
  return ok({ diskGuid: input.diskGuid.toLowerCase(), sectorBytes, partitions });
}

export function getPartitionByRole(layout: DiskLayout, role: PartitionRole): LayoutPartition {
  const found = layout.partitions.find((partition) => partition.role === role);
  if (found === undefined) throw new Error(`the disk layout has no ${role} partition`);
  return found;
}

/**
 * Renders the standard input for `sfdisk --wipe always --wipe-partitions always DISK`. sfdisk counts in the disk's own
 * sectors, so start and size are computed for `layout.sectorBytes` (sfdisk(8), "unit: sectors").
 */
export function renderSfdiskScript(layout: DiskLayout): string {
  const sectors = (bytes: number): number => bytes / layout.sectorBytes;
  const lines = layout.partitions.map(
    (partition) =>
      `start=${sectors(partition.startBytes)}, size=${sectors(partition.sizeBytes)}, type=${partition.typeGuid}, ` +
      `uuid=${partition.partUuid}, name="${partition.name}"`,
  );
  return ["label: gpt", `label-id: ${layout.diskGuid}`, "unit: sectors", ...lines, ""].join("\n");
}
