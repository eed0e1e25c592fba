import {
  createTarPadding,
  type InMemoryTarFile,
  parseTarHeader,
  TAR_BLOCK_BYTES,
  TAR_TYPE_FILE,
} from "../../lib/archive/tar.ts";

/**
 * Unpacks a tar archive in memory and returns only its regular files. Returns undefined if the archive is invalid or
 * incomplete.
 */
export function unpackTar(archive: Uint8Array): readonly InMemoryTarFile[] | undefined {
  const members: InMemoryTarFile[] = [];
  for (let at = 0; at + TAR_BLOCK_BYTES <= archive.length;) {
    if (archive[at] === 0) return members;
    const header = parseTarHeader(archive.subarray(at));
    if (header === undefined) return undefined;
    const { name, mode, type, sizeBytes } = header;
    if (type === TAR_TYPE_FILE)
      members.push({ name, mode, content: archive.subarray(at + TAR_BLOCK_BYTES, at + TAR_BLOCK_BYTES + sizeBytes) });
    at += TAR_BLOCK_BYTES + sizeBytes + createTarPadding(sizeBytes).length;
  }
  return undefined;
}
