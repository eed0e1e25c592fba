/** Reads the chunk list of a file or device of any size, using only a few MiB of memory. */
import type { AppError } from "../core/app-error.ts";
import { parseJson } from "../core/json.ts";
import type { RandomAccessFileIo } from "../core/ports.ts";
import { ok, type Result } from "../core/result.ts";
import {
  computeChunkDigests,
  CHUNK_LIST_LENGTH_BYTES,
  MAX_CHUNK_LIST_BYTES,
  type ChunkDigest,
  chunkListSchema,
  totalChunkBytes,
} from "./chunks.ts";

const READ_BYTES = 4 * 1024 * 1024;

/** Computes the chunks of a file or device. `limitBytes` is where a device's content ends. */
export async function computeFileChunks(
  files: RandomAccessFileIo,
  path: string,
  limitBytes = Number.POSITIVE_INFINITY,
): Promise<Result<readonly ChunkDigest[], AppError>> {
  const chunks: ChunkDigest[] = [];
  for (let offset = 0; ;) {
    const read = await files.readAt(path, offset, Math.min(READ_BYTES, limitBytes - offset));
    if (!read.ok) return read;
    const isEnd = read.value.length < READ_BYTES;
    const newChunks = computeChunkDigests(read.value, isEnd);
    chunks.push(...newChunks);
    if (isEnd) return ok(chunks);
    offset += totalChunkBytes(newChunks);
  }
}

/**
 * Reads the chunk list that the build stored in a root image (see `buildChunkListTrailer`). It does not check that the
 * disk still holds those chunks.
 */
export async function readStoredChunkList(
  files: RandomAccessFileIo,
  path: string,
  hashOffsetBytes: number,
): Promise<readonly ChunkDigest[] | undefined> {
  const end = hashOffsetBytes - CHUNK_LIST_LENGTH_BYTES;
  const tail = await files.readAt(path, end, CHUNK_LIST_LENGTH_BYTES);
  if (!tail.ok || tail.value.length < CHUNK_LIST_LENGTH_BYTES) return undefined;
  const length = Buffer.from(tail.value).readUInt32BE();
  if (length > Math.min(end, MAX_CHUNK_LIST_BYTES)) return undefined;
  const list = await files.readAt(path, end - length, length);
  return list.ok ? chunkListSchema.safeParse(parseJson(new TextDecoder().decode(list.value))).data : undefined;
}
