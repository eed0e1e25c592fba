/**
 * The install marker occupies the first bytes of a disk while its partition table is written. sfdisk writes a GPT in
 * five synced parts: the backup entries and header, the primary entries and header, and the protective MBR. A power
 * loss in between leaves an unreadable table, so no partition name shows who owns the disk, and the live system has
 * forgotten the installation. The MBR is written last and overwrites the marker, which is in the same sector. These
 * functions are pure.
 */
import type { Disk } from "../../lib/core/disk.ts";

const MARKER_PREFIX = "corium is being installed here: ";

export const renderInstallMarker = (installation: string): string => `${MARKER_PREFIX}${installation}\n`;

/** Returns the installation id from the marker in a disk's first bytes, if there is one. */
export function parseInstallMarker(text: string): string | undefined {
  const id = text.startsWith(MARKER_PREFIX) ? text.slice(MARKER_PREFIX.length, MARKER_PREFIX.length + 33) : "";
  return /^[0-9a-f]{32}\n$/.test(id) ? id.trimEnd() : undefined;
}

/**
 * Returns true if a disk has fragments of a GPT and nothing else. The kernel may show its partitions (with `gpt` on the
 * command line it needs no MBR), but without names, because udev reads those only from a complete table. Any data in
 * those partitions was already there, invisible, when the disk was found to be blank.
 */
export const hasPartialGpt = (disk: Disk): boolean => {
  const diskSignatures = disk.signatures.filter(({ device }) => device === disk.path);
  return (
    diskSignatures.length > 0 &&
    diskSignatures.every(({ type }) => type === "gpt" || type === "PMBR") &&
    disk.partitions.every(({ label, partUuid }) => label === undefined && partUuid === undefined)
  );
};
