/**
 * Uploads an upgrade bundle to a node. Only the chunks that the node is missing are sent, so an interrupted upload
 * resumes.
 */
import { LARGEST_BUNDLE_BYTES, type Piece, sizeOfPieces } from "../../lib/bundle/pieces.ts";
import { readPieces } from "../../lib/bundle/read-pieces.ts";
import type { OfferAnswer } from "../../api/upgrade.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Client } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { keepSending, type OnTaken } from "../client/keep-sending.ts";
import { slicesOf } from "./slices.ts";

export interface BundleFile {
  readonly path: string;
  readonly pieces: readonly Piece[];
}

export async function readBundleFile(context: Context, path: string): Promise<Result<BundleFile, AppError>> {
  // The size limit keeps a device that was named by mistake from being read to its end.
  const chunks = await readPieces(context.largeFiles, path, LARGEST_BUNDLE_BYTES + 1);
  if (!chunks.ok) return fail("bundle", "the bundle can't be read", { cause: chunks.error });
  const size = sizeOfPieces(chunks.value);
  if (size > 0 && size <= LARGEST_BUNDLE_BYTES) return ok({ path, pieces: chunks.value });
  const problem = size === 0 ? "empty" : `larger than ${formatSize(LARGEST_BUNDLE_BYTES)}`;
  return fail("bundle", `${path} is no bundle: it is ${problem}`);
}

/** Uploads the missing parts of a bundle, and returns the number of bytes that the node accepted. */
export const upload = (context: Context, client: Client, file: BundleFile): Promise<Result<number, AppError>> =>
  keepSending(context, client, (onProgress) => sendMissing(context, client, file, onProgress));

async function sendMissing(
  context: Context,
  client: Client,
  { path, pieces }: BundleFile,
  onProgress: OnTaken,
): Promise<Result<void, AppError>> {
  const offered = await client.post("/v1/upgrade/offer", { pieces });
  if (!offered.ok) return offered;
  const { missing } = offered.value.json as OfferAnswer;
  const size = sizeOfPieces(pieces);
  if (!missing.every(([offset, length]) => offset >= 0 && offset + length <= size)) {
    return fail("protocol", `${client.label} asks for bytes that the bundle does not have`);
  }
  const slices = slicesOf(missing);
  let remainingBytes = slices.reduce((sum, [, length]) => sum + length, 0);
  for (const [offset, length] of slices) {
    const read = await context.largeFiles.readAt(path, offset, length);
    if (!read.ok) return fail("bundle", "the bundle can't be read", { cause: read.error });
    if (read.value.length < length) return fail("bundle", `${path} has become shorter while it was sent`);
    const put = await client.put(`/v1/upgrade/stage?offset=${offset}`, read.value);
    if (!put.ok) return put;
    remainingBytes -= length;
    onProgress(length, remainingBytes);
  }
  return ok(undefined);
}
