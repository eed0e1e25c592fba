/** The pieces of a file or a device of any size, with a few MiB of it in memory. */
import type { AppError } from "../kit/app-error.ts";
import type { LargeFiles } from "../kit/ports.ts";
import { ok, type Result } from "../kit/result.ts";
import { cutPieces, type Piece, sizeOfPieces } from "./pieces.ts";

const READ_BYTES = 4 * 1024 * 1024;

/** `limitBytes`: where a device's content ends. */
export async function readPieces(
  files: LargeFiles,
  path: string,
  limitBytes = Number.POSITIVE_INFINITY,
): Promise<Result<readonly Piece[], AppError>> {
  const pieces: Piece[] = [];
  for (let offset = 0; ;) {
    const read = await files.readAt(path, offset, Math.min(READ_BYTES, limitBytes - offset));
    if (!read.ok) return read;
    const isEnd = read.value.length < READ_BYTES;
    const cut = cutPieces(read.value, isEnd);
    pieces.push(...cut);
    if (isEnd) return ok(pieces);
    offset += sizeOfPieces(cut);
  }
}
