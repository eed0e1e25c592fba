/** Finds and removes unused images through the CRI. The field numbers are those of runtime.v1 in k8s.io/cri-api. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { GrpcClient } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { decodeMessage, encodeMessage } from "./protobuf.ts";

const CALL_TIMEOUT_MS = 60_000;

export interface UnusedImage {
  readonly id: string;
  readonly name: string;
  readonly sizeBytes: number;
}

/**
 * Lists the images that are not pinned and that no container uses, whether it runs or not. k0s pins the images of
 * bundles, which an offline site could not pull again.
 */
export async function listUnusedImages(grpc: GrpcClient): Promise<Result<readonly UnusedImage[], AppError>> {
  const images = await grpc("runtime.v1.ImageService/ListImages", encodeMessage(), CALL_TIMEOUT_MS);
  if (!images.ok) return images;
  const containers = await grpc("runtime.v1.RuntimeService/ListContainers", encodeMessage(), CALL_TIMEOUT_MS);
  if (!containers.ok) return containers;
  // Which of `image`, `image_ref` and `image_id` holds the ID depends on containerd's version.
  const usedIds = new Set(
    decodeMessage(containers.value)
      .messages(1)
      .flatMap((container) => [container.message(4).text(1), container.text(5), container.text(10)]),
  );
  return ok(
    decodeMessage(images.value)
      .messages(1)
      .flatMap((image) => {
        const [id, isPinned] = [image.text(1), image.number(8) !== 0];
        return isPinned || usedIds.has(id) ? [] : [{ id, name: image.text(2) || id, sizeBytes: image.number(4) }];
      }),
  );
}

export const removeImage = (grpc: GrpcClient, id: string): Promise<Result<unknown, AppError>> =>
  grpc("runtime.v1.ImageService/RemoveImage", encodeMessage([1, encodeMessage([1, id])]), CALL_TIMEOUT_MS);
