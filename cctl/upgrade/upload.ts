/**
 * Uploads an upgrade bundle to a node. Only the chunks that the node is missing are sent, so an interrupted upload
 * resumes.
 */
import { MAX_UPGRADE_BUNDLE_BYTES, type ChunkDigest, totalChunkBytes } from "../../lib/bundle/chunks.ts";
import { computeFileChunks } from "../../lib/bundle/read-chunks.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { formatTooLarge, formatSize } from "../../lib/core/size.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { uploadWithResume, type UploadProgressCallback } from "../actions/resumable-upload.ts";
import { planUploadRanges } from "./slices.ts";

export interface UpgradeBundleFile {
  readonly path: string;
  readonly pieces: readonly ChunkDigest[];
}

export async function readUpgradeBundleFile(
  context: CctlContext,
  path: string,
): Promise<Result<UpgradeBundleFile, AppError>> {
  const stat = await context.files.stat(path);
  const fileBytes = (stat.ok ? stat.value?.sizeBytes : undefined) ?? 0;
  if (fileBytes > MAX_UPGRADE_BUNDLE_BYTES)
    return fail("bundle", formatTooLarge(path, fileBytes, MAX_UPGRADE_BUNDLE_BYTES));
  // The size limit keeps a device that was named by mistake from being read to its end.
  const chunks = await computeFileChunks(context.largeFiles, path, MAX_UPGRADE_BUNDLE_BYTES + 1);
  if (!chunks.ok) return fail("bundle", "failed to read the bundle", { cause: chunks.error });
  const size = totalChunkBytes(chunks.value);
  if (size > 0 && size <= MAX_UPGRADE_BUNDLE_BYTES) return ok({ path, pieces: chunks.value });
  const problem = size === 0 ? "empty" : `larger than ${formatSize(MAX_UPGRADE_BUNDLE_BYTES)}`;
  return fail("bundle", `${path} is not a valid bundle: the file is ${problem}`);
}

/** Uploads the missing parts of a bundle, and returns the number of bytes that the node accepted. */
export const uploadUpgradeBundle = (
  context: CctlContext,
  client: NodeClient,
  file: UpgradeBundleFile,
): Promise<Result<number, AppError>> =>
  uploadWithResume(context, client, (onProgress) => sendMissing(context, client, file, onProgress));

async function sendMissing(
  context: CctlContext,
  client: NodeClient,
  { path, pieces }: UpgradeBundleFile,
  onProgress: UploadProgressCallback,
): Promise<Result<void, AppError>> {
  const offered = await client.post("/v1/upgrade/offer", { pieces });
  if (!offered.ok) return offered;
  const { missing } = offered.value.json;
  const size = totalChunkBytes(pieces);
  if (!missing.every(([offset, length]) => offset >= 0 && offset + length <= size)) {
    return fail("protocol", `${client.label} requested a byte range outside the bundle`);
  }
  const slices = planUploadRanges(missing);
  let remainingBytes = slices.reduce((sum, [, length]) => sum + length, 0);
  for (const [offset, length] of slices) {
    const read = await context.largeFiles.readAt(path, offset, length);
    if (!read.ok) return fail("bundle", "failed to read the bundle", { cause: read.error });
    if (read.value.length < length) return fail("bundle", `${path} was truncated during the upload`);
    const put = await client.put(`/v1/upgrade/stage?offset=${offset}`, read.value);
    if (!put.ok) return put;
    remainingBytes -= length;
    onProgress(length, remainingBytes);
  }
  return ok(undefined);
}
