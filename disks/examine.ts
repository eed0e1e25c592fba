/**
 * Parses the parts of `mdadm --examine` that the inventory needs: which array a member belongs to, and where its data
 * starts.
 */
import { trimFirmwareString, parseKeyValueLines } from "./parse.ts";

export interface MdSuperblock {
  /** The array UUID in mdadm's format: four groups of eight hex digits, separated by colons. */
  readonly uuid: string;
  readonly name?: string;
  readonly level?: string;
  readonly expectedMembers?: number;
}

/**
 * Parses `mdadm --examine --export DEVICE`, or returns undefined if the output names no array. The homehost prefix
 * (`any:`) is removed from the name.
 */
export function parseMdadmExamineExport(stdout: string): MdSuperblock | undefined {
  const values = parseKeyValueLines(stdout);
  const uuid = values.get("MD_UUID");
  if (uuid === undefined || !/^[0-9a-f]{8}(:[0-9a-f]{8}){3}$/.test(uuid)) return undefined;
  const name = trimFirmwareString(values.get("MD_NAME"))?.replace(/^[^:]*:/, "");
  const level = trimFirmwareString(values.get("MD_LEVEL"));
  const expected = Number(values.get("MD_DEVICES"));
  return {
    uuid,
    ...(name === undefined ? {} : { name }),
    ...(level === undefined ? {} : { level }),
    ...(Number.isInteger(expected) && expected > 0 ? { expectedMembers: expected } : {}),
  };
}

/**
 * Parses `mdadm --examine DEVICE` and returns the offset of the array's first byte on this member, or undefined if the
 * member does not hold that byte. In mdadm's default layouts the first chunk is on the member with role 0, and on every
 * member in RAID 1. In RAID 6 (left-symmetric: drivers/md/raid5.c, raid5_compute_sector) role 0 starts with Q parity
 * and the data starts on role 1.
 */
export function parseArrayDataOffset(stdout: string): number | undefined {
  const offset = /^\s*Data Offset : (\d+) sectors/m.exec(stdout)?.[1];
  const role = /^\s*Device Role : Active device (\d+)/m.exec(stdout)?.[1];
  const level = /^\s*Raid Level : (raid\d+)$/m.exec(stdout)?.[1];
  if (offset === undefined || role === undefined) return undefined;
  if (level !== "raid1" && role !== (level === "raid6" ? "1" : "0")) return undefined;
  return Number(offset) * 512;
}
