/** A bundle brought to a node: only what the node does not have, so that an upload that was cut goes on where it was. */
import { type Piece, sizeOfPieces } from "../../bundle/pieces.ts";
import { readPieces } from "../../bundle/read-pieces.ts";
import type { OfferAnswer } from "../../contract/upgrade.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { type Result, ok } from "../../kit/result.ts";
import { LARGEST_BUNDLE_BYTES } from "../../supervisor/upgrade/inbox.ts";
import type { Client } from "../client.ts";
import type { Context } from "../context.ts";
import { lostForMs, progress, retryEveryMs } from "../follow.ts";
import { slicesOf } from "./slices.ts";

export interface BundleFile {
  readonly path: string;
  readonly pieces: readonly Piece[];
}

export async function readBundleFile(context: Context, path: string): Promise<Result<BundleFile, AppError>> {
  // A device that was named by mistake is not read to its end.
  const pieces = await readPieces(context.largeFiles, path, LARGEST_BUNDLE_BYTES + 1);
  if (!pieces.ok) return fail("bundle", "the bundle can't be read", { cause: pieces.error });
  const size = sizeOfPieces(pieces.value);
  if (size > 0 && size <= LARGEST_BUNDLE_BYTES) return ok({ path, pieces: pieces.value });
  const is = size === 0 ? "empty" : `larger than ${formatSize(LARGEST_BUNDLE_BYTES)}`;
  return fail("bundle", `${path} is no bundle: it is ${is}`);
}

/** How many bytes the node took. */
export async function upload(context: Context, client: Client, file: BundleFile): Promise<Result<number, AppError>> {
  const { clock, io } = context;
  const show = progress(context);
  let sentBytes = 0;
  let takenAtMs = clock.monotonicMs();
  for (;;) {
    const sent = await sendMissing(context, client, file, (bytes, leftBytes) => {
      sentBytes += bytes;
      takenAtMs = clock.monotonicMs();
      show(`sending to ${client.label}: ${formatSize(sentBytes)} of ${formatSize(sentBytes + leftBytes)}`);
    });
    const isLost = !sent.ok && sent.error.code === "unreachable" && clock.monotonicMs() - takenAtMs <= lostForMs;
    if (isLost) {
      show(`waiting for ${client.label} to answer again`);
      await clock.sleep(retryEveryMs, io.signal);
      if (!io.signal.aborted) continue;
    }
    show(undefined);
    if (sent.ok) return ok(sentBytes);
    if (!io.signal.aborted) return sent;
    return fail("interrupted", "the upload was interrupted", { hint: "the same command goes on where it was" });
  }
}

async function sendMissing(
  context: Context,
  client: Client,
  { path, pieces }: BundleFile,
  onTaken: (bytes: number, leftBytes: number) => void,
): Promise<Result<void, AppError>> {
  const offered = await client.post("/v1/upgrade/offer", { pieces });
  if (!offered.ok) return offered;
  const { missing } = offered.value.json as OfferAnswer;
  const size = sizeOfPieces(pieces);
  if (!missing.every(([offset, length]) => offset >= 0 && offset + length <= size)) {
    return fail("protocol", `${client.label} asks for bytes that the bundle does not have`);
  }
  const slices = slicesOf(missing);
  let leftBytes = slices.reduce((sum, [, length]) => sum + length, 0);
  for (const [offset, length] of slices) {
    const read = await context.largeFiles.readAt(path, offset, length);
    if (!read.ok) return fail("bundle", "the bundle can't be read", { cause: read.error });
    if (read.value.length < length) return fail("bundle", `${path} has become shorter while it was sent`);
    const put = await client.put(`/v1/upgrade/stage?offset=${offset}`, read.value);
    if (!put.ok) return put;
    leftBytes -= length;
    onTaken(length, leftBytes);
  }
  return ok(undefined);
}
