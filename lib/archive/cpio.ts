/**
 * Builds an archive that a boot loader can load after the initramfs. It uses the kernel's "newc" format
 * (Documentation/driver-api/early-userspace/buffer-format.rst).
 */

const paddingLength = (length: number): number => (4 - (length % 4)) % 4;

function cpioEntry(name: string, mode: number, content: Uint8Array, inode: number): Uint8Array[] {
  const field = (value: number): string => value.toString(16).padStart(8, "0").toUpperCase();
  const nameBytes = new TextEncoder().encode(`${name}\0`);
  const fields = [inode, mode, 0, 0, 1, 0, content.length, 0, 0, 0, 0, nameBytes.length, 0];
  const header = new TextEncoder().encode(`070701${fields.map(field).join("")}`);
  return [
    header,
    nameBytes,
    new Uint8Array(paddingLength(header.length + nameBytes.length)),
    content,
    new Uint8Array(paddingLength(content.length)),
  ];
}

/** Builds an archive of one top-level directory. Only root can read its files, because they may contain secrets. */
export function buildPrivateDirectoryCpio(directory: string, files: Readonly<Record<string, string>>): Uint8Array {
  const parts = [
    ...cpioEntry(directory, 0o040700, new Uint8Array(), 1),
    ...Object.entries(files).flatMap(([name, text], index) =>
      cpioEntry(`${directory}/${name}`, 0o100600, new TextEncoder().encode(text), index + 2),
    ),
    ...cpioEntry("TRAILER!!!", 0, new Uint8Array(), 0),
  ];
  const bytes = new Uint8Array(Math.ceil(parts.reduce((sum, part) => sum + part.length, 0) / 512) * 512);
  let offset = 0;
  for (const part of parts) {
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}
