/** Runs an upload with a progress line, and resumes it after the node was temporarily unreachable. */
import { formatSize } from "../../lib/core/size.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { NodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { createProgressLine } from "../shell/follow.ts";
import { reconnectTimeoutMs, reconnectIntervalMs } from "../client/read-stream.ts";

export type UploadProgressCallback = (bytes: number, leftBytes: number) => void;

/**
 * Calls `send` until the upload completes; `send` must query the node for the missing data and upload only that.
 * Returns the number of bytes the node accepted.
 */
export async function uploadWithResume(
  context: CctlContext,
  client: NodeClient,
  send: (onProgress: UploadProgressCallback) => Promise<Result<void, AppError>>,
): Promise<Result<number, AppError>> {
  const { clock, io } = context;
  const show = createProgressLine(context);
  let sentBytes = 0;
  let lastProgressAtMs = clock.monotonicMs();
  for (;;) {
    const sent = await send((bytes, remainingBytes) => {
      sentBytes += bytes;
      lastProgressAtMs = clock.monotonicMs();
      show(`uploading to ${client.label}: ${formatSize(sentBytes)} of ${formatSize(sentBytes + remainingBytes)}`);
    });
    const isLost =
      !sent.ok && sent.error.code === "unreachable" && clock.monotonicMs() - lastProgressAtMs <= reconnectTimeoutMs;
    if (isLost) {
      const wait = `waiting up to ${reconnectTimeoutMs / 60_000} min for it`;
      context.notify(
        `lost contact with ${client.label}; ${wait}\n  the node keeps the data it has received; after Ctrl-C, the same command resumes the upload`,
      );
      show(`waiting for ${client.label} to respond again`);
      await clock.sleep(reconnectIntervalMs, io.signal);
      if (!io.signal.aborted) continue;
    }
    show(undefined);
    if (sent.ok) return ok(sentBytes);
    if (!io.signal.aborted) return sent;
    return fail("interrupted", `the upload was interrupted; ${client.name} keeps the data it has received`, {
      hint: "run the same command again to resume the upload",
    });
  }
}
