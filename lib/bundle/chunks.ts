/**
 * Content-defined chunking. Inserting or removing bytes changes only the chunks around them, so a node finds most of a
 * new bundle in the release that it already runs (docs/adr/0601-upgrades.md). A chunk ends after the first two-byte
 * marker past its minimum length. Images are compressed, so any two bytes occur about every 64 KiB, and the runtime's
 * native search finds them without a JavaScript loop over each byte.
 */
import { createHash } from "node:crypto";
import { z } from "zod";

/** The size limit for a bundle, which is more than any slot can hold. */
export const MAX_UPGRADE_BUNDLE_BYTES = 4 * 1024 ** 3;

/** A chunk of a file: its length in bytes and the first 128 bits of its SHA-256 in hex. */
export type ChunkDigest = readonly [number, string];

const MARKER = Buffer.from([0xc0, 0x71]);
const MIN_CHUNK_BYTES = 16 * 1024;
export const MAX_CHUNK_BYTES = 256 * 1024;

export const chunkListSchema = z
  .array(z.tuple([z.int().min(1).max(MAX_CHUNK_BYTES), z.string().regex(/^[0-9a-f]{32}$/)]))
  .min(1);
/** The size limit for a chunk list as JSON. The list for a 4 GiB bundle takes 2.3 MiB. */
export const MAX_CHUNK_LIST_BYTES = 4 * 1024 * 1024;

export const hashChunk = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex").slice(0, 32);

/**
 * Splits bytes into chunks. Unless `isEnd` is set, a remainder is left over, which the caller must pass again together
 * with the following bytes.
 */
export function computeChunkDigests(bytes: Uint8Array, isEnd: boolean): readonly ChunkDigest[] {
  const all = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const chunks: ChunkDigest[] = [];
  for (let at = 0; all.length - at >= (isEnd ? 1 : MAX_CHUNK_BYTES);) {
    const window = all.subarray(at, at + MAX_CHUNK_BYTES);
    const found = window.indexOf(MARKER, MIN_CHUNK_BYTES);
    const chunk = found < 0 ? window : window.subarray(0, found + MARKER.length);
    chunks.push([chunk.length, hashChunk(chunk)]);
    at += chunk.length;
  }
  return chunks;
}

export const totalChunkBytes = (chunks: readonly ChunkDigest[]): number =>
  chunks.reduce((sum, [length]) => sum + length, 0);

/** The size of the big-endian length field that follows a chunk list in an image. */
export const CHUNK_LIST_LENGTH_BYTES = 4;
const BLOCK_BYTES = 4096;

/**
 * Builds the block-aligned trailer that follows a squashfs in its image. It lists the squashfs's chunks so that a node
 * does not have to compute them.
 */
export function buildChunkListTrailer(squashfs: Uint8Array): Uint8Array {
  const list = Buffer.from(JSON.stringify(computeChunkDigests(squashfs, true)));
  const length = Buffer.alloc(CHUNK_LIST_LENGTH_BYTES);
  length.writeUInt32BE(list.length);
  const rest = (squashfs.length + list.length + length.length) % BLOCK_BYTES;
  return Buffer.concat([Buffer.alloc((BLOCK_BYTES - rest) % BLOCK_BYTES), list, length]);
}
