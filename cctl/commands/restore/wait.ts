/** The last part of `cctl restore`: waits until the restored node reports that the workload runs. */
import type { RestoreProgress } from "../../../api/restore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { NodeClient } from "../../client/client.ts";
import type { CctlContext } from "../../cli/context.ts";
import { createProgressLine } from "../../client/follow.ts";
import { formatShortDuration } from "../../output/printable.ts";
import { reconnectIntervalMs } from "../../client/read-stream.ts";

export async function waitForRestoredWorkload(
  context: CctlContext,
  client: NodeClient,
  timeoutMs: number,
): Promise<Result<void, AppError>> {
  const { clock, io } = context;
  const show = createProgressLine(context);
  const untilMs = clock.monotonicMs() + timeoutMs;
  const hint = `the node keeps checking, and \`cctl status ${client.name}\` reports degraded until the workload runs`;
  for (;;) {
    const response = await client.get("/v1/restore");
    const { state, missing, hints }: RestoreProgress = response.ok
      ? response.value.json
      : { state: "waiting", missing: [response.error.message], hints: [] };
    const shouldStop = state === "finished" || io.signal.aborted || clock.monotonicMs() >= untilMs;
    show(shouldStop ? undefined : ["waiting for the workload", ...missing].join("; "));
    if (state === "finished") return ok(undefined);
    if (io.signal.aborted)
      return fail("interrupted", "stopped waiting for the workload; the data is restored", { hint });
    if (shouldStop) {
      const message = `the data is restored, but the workload is not running after ${formatShortDuration(timeoutMs / 1000)}`;
      return fail("workload-missing", message, { details: [...missing, ...hints], hint });
    }
    await clock.sleep(reconnectIntervalMs, io.signal);
  }
}
