/** Resets a node and follows the reset, for `cctl reset` and `cctl cluster apply`. */
import type { ResetAnswer, ResetBody } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";
import { followOperationUntilGone } from "../shell/follow.ts";

interface ResetListeners {
  readonly onAccepted?: (response: ApiResponse) => void;
  /** Is called whenever the node fails to respond before its reset has finished. */
  readonly onSilence?: () => void;
}

/**
 * Sends a reset, whose `body.confirm` must be the node's host name, and follows it until the node erases itself. The
 * node has yet to reboot when this returns.
 */
export async function resetNode(
  context: CctlContext,
  client: NodeClient,
  body: ResetBody,
  { onAccepted, onSilence }: ResetListeners = {},
): Promise<Result<ResetAnswer, AppError>> {
  const response = await client.post("/v1/lifecycle/reset", body);
  if (!response.ok) return response;
  onAccepted?.(response.value);
  const answer = response.value.json;
  if (answer.operation === undefined) return ok(answer);
  const followed = await followReset(context, client, answer.operation, onSilence);
  return followed.ok ? ok(answer) : followed;
}

/**
 * Follows a reset. The reset erases its own operation record, so it counts as successful once its last steps have
 * started.
 */
async function followReset(
  context: CctlContext,
  client: NodeClient,
  id: string,
  onSilence: ResetListeners["onSilence"],
): Promise<Result<unknown, AppError>> {
  return followOperationUntilGone(context, client, id, {
    name: `the reset of ${client.label}`,
    onSilence,
    gone(last, streamed) {
      const isErasingFiles =
        last?.steps.some(({ id: step, state }) => step === "reset:files" && state !== "pending") ?? false;
      // A different fingerprint means that the node has already restarted unclaimed.
      const hasNewFingerprint = !streamed.ok && streamed.error.code === "wrong-peer";
      // A node that keeps its claim responds as before, but without the record.
      const hasLostRecord = !streamed.ok && streamed.error.code === "unknown-operation";
      return isErasingFiles || hasNewFingerprint || hasLostRecord ? "gone" : undefined;
    },
  });
}
