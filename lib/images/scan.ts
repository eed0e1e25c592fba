/** Reads a tar archive once, and keeps the digest of each file and the metadata of the images. */
import { createHash } from "node:crypto";
import { posix } from "node:path";
import { tapStream } from "../archive/stream.ts";
import { readTar, type TarEntry, type TarEntryWithOffset } from "../archive/tar-stream.ts";
import { createTarPadding, TAR_BLOCK_BYTES, TAR_TYPE_FILE, TAR_TYPE_SYMLINK } from "../archive/tar.ts";
import { type ByteStream, StreamError, streamErrorToResult } from "../core/byte-stream.ts";
import { formatSize } from "../core/size.ts";
import { detectCompression, MAGIC_BYTES } from "./decompress.ts";
import { bundleDefects } from "./defects.ts";
import type { ArchiveBlob, ScannedArchive } from "./model.ts";
import { parseImageMetadata } from "./parse.ts";

/** containerd reads no more than this of `manifest.json`. */
const MAX_JSON_BYTES = 20 * 1024 * 1024;
/** This bounds the memory of a scan. It is enough for about 100,000 files, and a large bundle has a few thousand. */
const MAX_RETAINED_BYTES = 32 * 1024 * 1024;
const BYTES_PER_ENTRY = 256;
const MAX_SKIMMED_FILE_BYTES = 1024 * 1024;
const SKIM_READ_BYTES = 64 * 1024;

/** Fails with the code `tar-truncated` if the archive ends too early, and with `tar` if it is malformed. */
export async function scanImageArchive(
  tar: ByteStream,
  scanEntry: (entry: TarEntryWithOffset) => Promise<ArchiveBlob> = scanFile,
): Promise<ScannedArchive> {
  const files = new Map<string, ArchiveBlob>();
  const symlinks = new Map<string, string>();
  const progress = { readBytes: 0, contentEnd: 0, retainedBytes: 0, hasEnded: false };
  async function* countBytes(): ByteStream {
    yield* tapStream(tar, ({ length }) => (progress.readBytes += length));
    progress.hasEnded = true;
  }
  const bytesAfterLastEntry = (): number =>
    progress.readBytes - progress.contentEnd - createTarPadding(progress.contentEnd).length;
  const truncated = new StreamError({ code: "tar-truncated", message: "the tar data is truncated" });
  try {
    for await (const entry of readTar(countBytes())) {
      const { name, type, linkName = "" } = entry;
      progress.contentEnd = entry.offset + entry.sizeBytes;
      const blob = type === TAR_TYPE_FILE ? await scanEntry(entry) : undefined;
      if (blob !== undefined) files.set(posix.normalize(name), blob);
      if (type === TAR_TYPE_SYMLINK) symlinks.set(name, posix.join(posix.dirname(name), linkName));
      progress.retainedBytes += BYTES_PER_ENTRY + JSON.stringify([name, linkName, blob?.metadata]).length;
      if (progress.retainedBytes > MAX_RETAINED_BYTES) {
        const reason = `its file names and metadata exceed the limit of ${formatSize(MAX_RETAINED_BYTES)}`;
        throw new StreamError(bundleDefects.notImageArchive(reason));
      }
    }
  } catch (thrown) {
    if (streamErrorToResult(thrown).error.code !== "tar") throw thrown;
    if (progress.contentEnd === 0) throw new StreamError(bundleDefects.notTar());
    if (!progress.hasEnded) throw thrown;
    // containerd accepts an archive that stops between two entries.
    if (progress.readBytes < progress.contentEnd || bytesAfterLastEntry() > 0) throw truncated;
    return { files, symlinks, isEndMarkerMissing: true };
  }
  // The end marker is two blocks of zeros. containerd does without the second one, but fails on a part of it.
  if (bytesAfterLastEntry() > TAR_BLOCK_BYTES && bytesAfterLastEntry() < 2 * TAR_BLOCK_BYTES) throw truncated;
  return { files, symlinks, isEndMarkerMissing: false };
}

/**
 * Scans an uncompressed archive that has been verified before, and skips its large files. Those are layers, and an OCI
 * layout has their digests in their names.
 */
export function skimImageArchive(readAt: (offset: number, length: number) => Promise<Uint8Array>) {
  const zeros = new Uint8Array(MAX_SKIMMED_FILE_BYTES);
  let skippedEnd = 0;
  async function* readAroundLayers(): ByteStream {
    for (let offset = 0; ;) {
      const chunk =
        offset < skippedEnd ? zeros.subarray(0, skippedEnd - offset) : await readAt(offset, SKIM_READ_BYTES);
      if (chunk.length === 0) return;
      offset += chunk.length;
      yield chunk;
    }
  }
  return scanImageArchive(readAroundLayers(), async (entry) => {
    if (entry.sizeBytes <= MAX_SKIMMED_FILE_BYTES || entry.name.endsWith(".json")) return scanFile(entry);
    skippedEnd = entry.offset + entry.sizeBytes;
    // The digest of a compressed layer is not compared with the image's configuration.
    return { digest: `sha256:${posix.basename(entry.name)}`, isCompressed: true };
  });
}

async function scanFile({ content, sizeBytes }: TarEntry): Promise<ArchiveBlob> {
  const hash = createHash("sha256");
  const jsonChunks: Uint8Array[] = [];
  let start: Buffer = Buffer.alloc(0);
  const mayBeJson = (): boolean => sizeBytes <= MAX_JSON_BYTES && /^\s*([[{]|$)/.test(start.toString("latin1"));
  for await (const chunk of content) {
    hash.update(chunk);
    if (start.length < MAGIC_BYTES) start = Buffer.concat([start, chunk.subarray(0, MAGIC_BYTES)]);
    if (mayBeJson()) jsonChunks.push(chunk);
  }
  const metadata = mayBeJson() ? parseImageMetadata(Buffer.concat(jsonChunks).toString()) : undefined;
  return {
    digest: `sha256:${hash.digest("hex")}`,
    isCompressed: detectCompression(start) !== "none",
    ...(metadata !== undefined && { metadata }),
  };
}
