/** Stops a claim's pods around its restore, for `cctl volume restore --stop-pods`. */
import type { StopPodsBody } from "../../../api/applications.ts";
import { isOperationFinished } from "../../../api/records.ts";
import type { NodeAnswer } from "../../../api/wire.ts";
import { type AppError, fail, formatErrorOnOneLine, hasErrorCode } from "../../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import { getWithDeadline } from "../../actions/power-off.ts";
import { planStopPods, startPods, stopPods } from "../../actions/stop-pods.ts";
import type { CctlContext } from "../../cli/context.ts";
import { type NodeClient, createNodeClient } from "../../client/client.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { listOperations } from "../../shell/follow.ts";
import { printIfText } from "../../shell/print-response.ts";
import { readClusterRecords } from "../../store/cluster-record.ts";
import { compareRecordedClusters } from "../../store/managed-nodes.ts";

export interface PodStop {
  readonly controller: NodeClient;
  readonly body: StopPodsBody;
  /** As `KIND NAMESPACE/NAME`. */
  readonly workloads: readonly string[];
}

const isController = ({ role }: NodeAnswer): boolean => role !== undefined && role !== "worker";

/** Returns the node itself if it is a controller, and otherwise the known controllers of its cluster that respond. */
async function findControllers(
  context: CctlContext,
  client: NodeClient,
): Promise<Result<readonly NodeClient[], AppError>> {
  const own = await client.get("/v1/node");
  if (!own.ok) return own;
  if (own.value.json.role !== "worker") return ok([client]);
  const { clusterID } = own.value.json;
  const [pins, records] = await Promise.all([context.store.nodes(), readClusterRecords(context, undefined)]);
  if (!pins.ok) return pins;
  if (!records.ok) return records;
  const candidates = pins.value.filter((pin) => compareRecordedClusters(records.value, client.pin, pin) !== "other");
  const found = await mapConcurrently(clusterID === undefined ? [] : candidates, async ({ address }) => {
    const status = await getWithDeadline(context, address, "/v1/node");
    const isMatch = status.ok && status.value.json.clusterID === clusterID && isController(status.value.json);
    const controller = isMatch ? await createNodeClient(context, address) : undefined;
    return controller?.ok === true ? [controller.value] : [];
  });
  return ok(found.flat());
}

/** A node refuses a restore during another operation, and by then the pods would have been stopped in vain. */
async function checkNodeIdle(client: NodeClient): Promise<Result<void, AppError>> {
  const listed = await listOperations(client);
  if (!listed.ok) return listed;
  const running = listed.value.find(({ kind, phase }) => kind !== "volume-restore" && !isOperationFinished(phase));
  if (running === undefined) return ok(undefined);
  return fail("busy", `${client.name} is busy with ${running.kind} ${running.id}; nothing was changed`, {
    hint: `wait for it with \`cctl operations ${client.name} ${running.id} --follow\`, and try again`,
  });
}

/** Finds a controller, and the workloads that it would stop. `command` continues after an interruption. */
export async function planPodStop(
  context: CctlContext,
  client: NodeClient,
  claim: string,
  command: string,
): Promise<Result<PodStop, AppError>> {
  if (claim.startsWith("/"))
    return fail("usage", `--stop-pods is only for a claim, and ${claim} is a named directory`, {
      hint: "stop the pods that mount it yourself, and restore it without the flag",
    });
  const idle = await checkNodeIdle(client);
  const controllers = idle.ok ? await findControllers(context, client) : idle;
  if (!controllers.ok) return controllers;
  const body = { holder: `volume restore ${claim}`, command, claims: [claim] };
  let failure: AppError | undefined;
  for (const controller of controllers.value) {
    const planned = await planStopPods(controller, body);
    if (planned.ok) return ok({ controller, body, workloads: planned.value });
    if (!hasErrorCode(planned.error, "kubernetes", "unreachable")) return planned;
    failure ??= planned.error;
  }
  if (failure !== undefined) return err(failure);
  return fail("needs-controller", `${client.name} is a worker, and no known controller of its cluster responds`, {
    hint: "see which are down with `cctl nodes`; add one that is not listed with `cctl trust ADDR`",
  });
}

function printWorkloads(context: CctlContext, verb: string, workloads: readonly string[]): void {
  if (workloads.length > 0) printIfText(context, `${verb} ${escapeControlChars(workloads.join(", "))}\n`);
}

/**
 * Stops the pods, runs `restore` and starts them again. They also start after a failure, which leaves the old data in
 * place. They stay stopped if the restore may still be running.
 */
export async function runWithStoppedPods(
  context: CctlContext,
  { controller, body }: PodStop,
  restore: () => Promise<Result<unknown, AppError>>,
): Promise<Result<unknown, AppError>> {
  const hint = `the claim's pods may still be stopped; to continue, run: ${body.command}`;
  const stopped = await stopPods(context, controller, body);
  if (stopped.ok) printWorkloads(context, "stopped", stopped.value);
  const restored = stopped.ok ? await restore() : stopped;
  if (!restored.ok && (context.io.signal.aborted || restored.error.code === "unreachable"))
    return err({ ...restored.error, hint });
  const started = await startPods(context, controller, { holder: body.holder });
  if (started.ok) {
    printWorkloads(context, "started", started.value);
    return restored;
  }
  return fail(started.error.code, `${restored.ok ? "restored the volume, but " : ""}failed to start the pods`, {
    cause: started.error,
    ...(!restored.ok && { details: [`before that: ${formatErrorOnOneLine(restored.error)}`] }),
    hint,
  });
}
