/** Restores a volume whose pods have just been stopped. */
import { isOperationFinished } from "../../api/records.ts";
import type { RestoreVolumeBody } from "../../api/volume-restore.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";
import { createProgressLine, followOperation, listOperations } from "../shell/follow.ts";

const UNMOUNT_LIMIT_MINUTES = 3;

/** The restore of an interrupted run goes on without cctl. Its outcome does not matter, because another one follows. */
export async function waitForEarlierRestore(
  context: CctlContext,
  client: NodeClient,
): Promise<Result<unknown, AppError>> {
  const listed = await listOperations(client);
  if (!listed.ok) return listed;
  const running = listed.value.find(({ kind, phase }) => kind === "volume-restore" && !isOperationFinished(phase));
  const followed = running && (await followOperation(context, client, running.id));
  return followed?.ok === false && followed.error.code !== "operation" ? followed : ok(undefined);
}

/**
 * Waits until the node has unmounted the volume, restores it and follows the operation. The current data is replaced,
 * unless `overwrite` is false. `passwords` are those of a dry run.
 */
export async function restoreStoppedVolume(
  context: CctlContext,
  client: NodeClient,
  body: RestoreVolumeBody,
): Promise<Result<unknown, AppError>> {
  const { clock, io } = context;
  const idle = await waitForEarlierRestore(context, client);
  if (!idle.ok) return idle;
  const show = createProgressLine(context, client.name);
  const onWait = (): void => show(`waiting up to ${UNMOUNT_LIMIT_MINUTES} min for ${body.target} to be unmounted`);
  const started = await pollUntil(
    clock,
    { intervalMs: 1_000, timeoutMs: UNMOUNT_LIMIT_MINUTES * 60_000, signal: io.signal, onWait },
    () => client.post("/v1/volume-restore", { overwrite: true, ...body }),
    (response) => response.ok || response.error.code !== "in-use",
  );
  show(undefined);
  if (!started.ok && started.error.code === "in-use") {
    if (io.signal.aborted) return fail("interrupted", "stopped waiting for the volume to be unmounted");
    // The node's own hint is to stop the pods.
    const [reason = ""] = started.error.message.split("\n");
    return fail("in-use", `${reason}, ${UNMOUNT_LIMIT_MINUTES} min after the claim's pods have ended`, {
      hint: "stop whatever else mounts its directory, such as a pod with a hostPath, and try again",
    });
  }
  if (!started.ok) return started;
  const { operation } = started.value.json;
  return operation === undefined
    ? fail("protocol", `${client.label} needs more repository passwords for ${escapeControlChars(body.target)}`)
    : followOperation(context, client, operation);
}
