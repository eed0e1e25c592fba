/** Stops workloads through a controller, waits until their pods have ended, and starts them again. */
import type { StartPodsBody, StopPodsAnswer, StopPodsBody } from "../../api/applications.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";
import { createProgressLine } from "../shell/follow.ts";

const STOP_LIMIT_MINUTES = 10;
/** After a reboot, the Kubernetes API starts later than the node's. */
export const START_LIMIT_MINUTES = 3;
const POLLING = { intervalMs: 1_000, maxIntervalMs: 5_000 } as const;

const isTransient = ({ code }: AppError): boolean => code === "kubernetes" || code === "unreachable";

/** Lists the workloads that `stopPods` would stop, and fails if it would refuse. */
export async function planStopPods(
  controller: NodeClient,
  body: StopPodsBody,
): Promise<Result<readonly string[], AppError>> {
  const planned = await controller.post("/v1/pods/stop?dryRun=true", body);
  return planned.ok ? ok(planned.value.json.workloads) : planned;
}

/** Returns the stopped workloads once they have no pods. After a failure, some of them may be stopped. */
export async function stopPods(
  context: CctlContext,
  controller: NodeClient,
  body: StopPodsBody,
): Promise<Result<readonly string[], AppError>> {
  const { clock, io } = context;
  const show = createProgressLine(context);
  // A response lists the pods from before its own changes, so only a second empty list shows that none has started.
  let emptyLists = 0;
  const request = async (): Promise<Result<StopPodsAnswer, AppError>> => {
    const response = await controller.post("/v1/pods/stop", body);
    if (!response.ok) return response;
    const { pods } = response.value.json;
    emptyLists = pods.length === 0 ? emptyLists + 1 : 0;
    if (pods.length > 0) show(`waiting up to ${STOP_LIMIT_MINUTES} min for pods to end: ${pods.join(", ")}`);
    return ok(response.value.json);
  };
  const polling = { ...POLLING, timeoutMs: STOP_LIMIT_MINUTES * 60_000, signal: io.signal };
  const last = await pollUntil(clock, polling, request, (answer) => !answer.ok || emptyLists >= 2);
  show(undefined);
  if (!last.ok) return last;
  if (emptyLists >= 2) return ok(last.value.workloads);
  if (io.signal.aborted) return fail("interrupted", "stopped waiting for the pods to end");
  return fail("timeout", `timed out after ${STOP_LIMIT_MINUTES} min waiting for the pods to end`, {
    details: last.value.pods.map((pod) => escapeControlChars(pod)),
    hint: "a pod cannot end while its machine is down; if an operator keeps starting it, stop that operator first",
  });
}

/** Returns the workloads that were started. It does not wait for their pods. */
export async function requestPodStart(
  controller: NodeClient,
  body: StartPodsBody,
): Promise<Result<readonly string[], AppError>> {
  const response = await controller.post("/v1/pods/start", body);
  return response.ok ? ok(response.value.json.workloads) : response;
}

/** Repeats `requestPodStart` while the controller or its Kubernetes API does not respond. */
export async function startPods(
  context: CctlContext,
  controller: NodeClient,
  body: StartPodsBody,
): Promise<Result<readonly string[], AppError>> {
  const show = createProgressLine(context);
  const request = async (): Promise<Result<readonly string[], AppError>> => {
    const started = await requestPodStart(controller, body);
    if (!started.ok) show(`trying for up to ${START_LIMIT_MINUTES} min to start the pods: ${started.error.message}`);
    return started;
  };
  const polling = { ...POLLING, timeoutMs: START_LIMIT_MINUTES * 60_000, signal: context.io.signal };
  const started = await pollUntil(context.clock, polling, request, (each) => each.ok || !isTransient(each.error));
  show(undefined);
  return started;
}
