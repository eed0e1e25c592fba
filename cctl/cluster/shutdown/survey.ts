/** Finds out which machines of a cluster file are running, and what their cluster reports. */
import type { UpgradeClusterAnswer } from "../../../api/upgrade-cluster.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import { createNodeClient } from "../../client/client.ts";
import type { ClusterFileNodes } from "../../nodes/cluster-nodes.ts";
import { getWithDeadline } from "../../actions/power-off.ts";
import type { Known } from "../../engine/model.ts";
import { formatNodeNameAndAddress, stripNodeNameFromError } from "../../store/pins.ts";
import type { RunningMachine, ShutdownPlan, SurveyedMachine } from "./model.ts";
import { isClusterController, planClusterShutdown } from "./plan.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";

/** A status can be slow on a controller whose etcd has no quorum. */
const STATUS_TIMEOUT_MS = 90_000;

export interface ShutdownSurvey {
  readonly machines: readonly SurveyedMachine[];
  readonly plan: ShutdownPlan;
}

export async function surveyAndPlanShutdown(
  context: CctlContext,
  file: ClusterFileNodes,
): Promise<Result<ShutdownSurvey, AppError>> {
  const surveyed = collectResults(await mapConcurrently(file.machines, (entry) => surveyMachine(context, entry)));
  if (!surveyed.ok) return surveyed;
  const machines = surveyed.value;
  const running = machines.filter((machine) => machine.state === "running");
  const checked = file.checkIdentities(running.map(({ address, status }) => ({ address, node: status })));
  if (!checked.ok) return checked;
  const cluster = await readClusterStateInTime(context, running.filter(isClusterController));
  if (context.io.signal.aborted) return fail("interrupted", "interrupted; nothing was shut down");
  const plan = planClusterShutdown(file.clusterName, machines, cluster);
  return plan.ok ? ok({ machines, plan: plan.value }) : plan;
}

/** Queries all controllers at once and with a deadline, because without a quorum each of them hangs. */
async function readClusterStateInTime(
  context: CctlContext,
  controllers: readonly RunningMachine[],
): Promise<Known<UpgradeClusterAnswer>> {
  const responses = await Promise.all(
    controllers.map(({ address }) => getWithDeadline(context, address, "/v1/upgrade/cluster")),
  );
  const response = responses.find((each) => each.ok) ?? responses[0] ?? fail("no-answer", "no controller responds");
  return response.ok ? ok(response.value.json) : response;
}

async function surveyMachine(
  context: CctlContext,
  { machine: { name }, pinned }: ClusterFileNodes["machines"][number],
): Promise<Result<SurveyedMachine, AppError>> {
  if (pinned === undefined) return ok({ name, state: "not-enrolled" });
  const { address } = pinned;
  // The cheap request comes first, so that a machine with a slow status is not mistaken for one that is off.
  const health = await getWithDeadline(context, address, "/v1/health");
  if (!health.ok && health.error.code === "unreachable") {
    const reason = stripNodeNameFromError(formatNodeNameAndAddress(pinned), health.error).message;
    return ok({ name, state: "unreachable", address, reason });
  }
  const status = health.ok
    ? await getWithDeadline(context, address, "/v1/node", { withinMs: STATUS_TIMEOUT_MS })
    : health;
  if (!status.ok)
    return fail(status.error.code, `failed to get the status of ${name}; nothing was shut down`, {
      cause: status.error,
    });
  const client = await createNodeClient(context, address);
  if (!client.ok) return client;
  return ok({ name, label: name, state: "running", address, client: client.value, status: status.value.json });
}
