/** Reads the chunk list of a file or device of any size, using only a few MiB of memory. */
import type { AppError } from "../core/app-error.ts";
import { parseJson } from "../core/json.ts";
import type { LargeFiles } from "../core/ports.ts";
import { ok, type Result } from "../core/result.ts";
import { cutPieces, LIST_LENGTH_BYTES, MOST_PIECES_BYTES, type Piece, piecesSchema, sizeOfPieces } from "./pieces.ts";

const READ_BYTES = 4 * 1024 * 1024;

/** Computes the chunks of a file or device. `limitBytes` is where a device's content ends. */
export async function readPieces(
  files: LargeFiles,
  path: string,
  limitBytes = Number.POSITIVE_INFINITY,
): Promise<Result<readonly Piece[], AppError>> {
  const chunks: Piece[] = [];
  for (let offset = 0; ;) {
    const read = await files.readAt(path, offset, Math.min(READ_BYTES, limitBytes - offset));
    if (!read.ok) return read;
    const isEnd = read.value.length < READ_BYTES;
    const newChunks = cutPieces(read.value, isEnd);
    chunks.push(...newChunks);
    if (isEnd) return ok(chunks);
    offset += sizeOfPieces(newChunks);
  }
}

/**
 * Reads the chunk list that the build stored in a root image (see `buildChunkListTrailer`). It does not check that the
 * disk still holds those chunks.
 */
export async function readListedPieces(
  files: LargeFiles,
  path: string,
  hashOffsetBytes: number,
): Promise<readonly Piece[] | undefined> {
  const end = hashOffsetBytes - LIST_LENGTH_BYTES;
  const tail = await files.readAt(path, end, LIST_LENGTH_BYTES);
  if (!tail.ok || tail.value.length < LIST_LENGTH_BYTES) return undefined;
  const length = Buffer.from(tail.value).readUInt32BE();
  if (length > Math.min(end, MOST_PIECES_BYTES)) return undefined;
  const list = await files.readAt(path, end - length, length);
  return list.ok ? piecesSchema.safeParse(parseJson(new TextDecoder().decode(list.value))).data : undefined;
}
