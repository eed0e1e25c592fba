/** Uploads a bundle of container images to a node. */
import type { PushAnswer } from "../../api/images.ts";
import { MAX_UPLOAD_REQUEST_BYTES } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ImageArchiveReport } from "../../lib/images/model.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { type UploadProgressCallback, uploadWithResume } from "./resumable-upload.ts";

export interface BundleFile extends ImageArchiveReport {
  readonly name: string;
  readonly path: string;
}

export const bundleNameFromPath = (path: string): string =>
  path
    .toLowerCase()
    .replace(/^.*\/|(\.tar)?\.(tar|gz|tgz|zst|zstd|tzst)$/g, "")
    .replace(/[^a-z0-9]+/g, "-");

/** Sends only the part that the node lacks. */
export async function pushImageBundle(
  context: CctlContext,
  client: NodeClient,
  file: BundleFile,
): Promise<Result<{ readonly state: PushAnswer["state"]; readonly sentBytes: number }, AppError>> {
  let state: PushAnswer["state"] = "partial";
  const sent = await uploadWithResume(context, client, async (onProgress) => {
    const result = await uploadRemainder(context, client, file, onProgress);
    if (result.ok) state = result.value;
    return result.ok ? ok(undefined) : result;
  });
  return sent.ok ? ok({ state, sentBytes: sent.value }) : sent;
}

async function uploadRemainder(
  context: CctlContext,
  client: NodeClient,
  { name, path, sha256, sizeBytes, compression, tarBytes }: BundleFile,
  onProgress: UploadProgressCallback,
): Promise<Result<PushAnswer["state"], AppError>> {
  let response = await client.post(`/v1/images/${name}/offer`, {
    sha256,
    sizeBytes,
    ...(compression !== "none" && { tarBytes }),
  });
  for (let sentTo = 0; response.ok;) {
    const { reached, state } = response.value.json;
    if (state !== "partial") return ok(state);
    if (!(reached >= sentTo && reached < sizeBytes))
      return fail("protocol", `${client.label} lost the part of the bundle that was already uploaded`, {
        hint: "upload one bundle at a time",
      });
    const length = Math.min(MAX_UPLOAD_REQUEST_BYTES, sizeBytes - reached);
    const read = await context.largeFiles.readAt(path, reached, length);
    if (!read.ok) return fail("bundle", "failed to read the image bundle", { cause: read.error });
    if (read.value.length < length) return fail("bundle", `${path} was truncated during the upload`);
    response = await client.put(
      `/v1/images/${name}?sha256=${sha256}&sizeBytes=${sizeBytes}&offset=${reached}`,
      read.value,
    );
    sentTo = reached + length;
    if (response.ok) onProgress(length, sizeBytes - sentTo);
  }
  return response;
}
