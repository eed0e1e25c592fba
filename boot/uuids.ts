/**
 * Every UUID of an installed system is derived from its installation id. The id's 32 hex digits are also the UUID of
 * the disk's partition table and of its first partition. A partly installed disk therefore identifies itself, and
 * nothing has to be stored elsewhere.
 */
import { createHash } from "node:crypto";
import type { PartitionRole } from "./layout.ts";
import { SYSTEM_PARTITIONS } from "./layout.ts";
import { sha256Of } from "../lib/core/sha256.ts";

/**
 * The partitions that a mirrored system puts on RAID 1. The BIOS boot partition and ESP are excluded, because the
 * firmware and GRUB's first stage cannot read md arrays.
 */
export type MirroredPartitionRole = Exclude<PartitionRole, "bios" | "esp">;

export const isMirroredPartitionRole = (role: PartitionRole): role is MirroredPartitionRole =>
  role !== "bios" && role !== "esp";

/** Returns a UUID as lower-case hex digits without dashes, the form that the boot environment uses. */
export const stripUuidDashes = (uuid: string): string => uuid.replaceAll("-", "").toLowerCase();

export const formatHexAsGuid = (hex: string): string =>
  `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20, 32)}`;

/**
 * Derives the partition UUIDs from the installation id. The first partition shares the table's UUID, and the others are
 * hashes (RFC 9562 version 8, for custom schemes).
 */
export function derivePartitionUuids(installation: string): Readonly<Record<PartitionRole, string>> {
  const entries = SYSTEM_PARTITIONS.map(({ role }) => [
    role,
    role === "bios" ? formatHexAsGuid(installation) : deriveUuid(installation, role),
  ]);
  return Object.fromEntries(entries) as Record<PartitionRole, string>;
}

function deriveUuid(installation: string, role: string): string {
  const hex = sha256Of(`corium ${installation} ${role}`);
  return formatHexAsGuid(`${hex.slice(0, 12)}8${hex.slice(13, 16)}8${hex.slice(17, 32)}`);
}

const MASK = createHash("sha256").update("corium mirror").digest();

/**
 * Derives the id from which the second disk of a mirrored system gets its UUIDs. Applying it twice gives the
 * installation id again, so either disk alone identifies its installation, and no two partitions share a UUID.
 */
export const deriveSecondDiskId = (installation: string): string =>
  [...Buffer.from(installation, "hex")]
    .map((byte, index) => (byte ^ (MASK[index] ?? 0)).toString(16).padStart(2, "0"))
    .join("");

/** Derives the UUID of a system array in mdadm's notation: four groups of eight hex digits, separated by colons. */
export function deriveSystemArrayUuid(installation: string, role: MirroredPartitionRole): string {
  const hex = stripUuidDashes(deriveUuid(installation, `array ${role}`));
  return (hex.match(/.{8}/g) ?? []).join(":");
}

/** Returns the name of a system array, such as `corium-root-a`, as used in /dev/md and in the superblock. */
export const getSystemArrayName = (role: MirroredPartitionRole): string =>
  SYSTEM_PARTITIONS.find((each) => each.role === role)?.name ?? role;

export const MIRRORED_PARTITION_ROLES: readonly MirroredPartitionRole[] = SYSTEM_PARTITIONS.map(
  ({ role }) => role,
).filter(isMirroredPartitionRole);
