/** Finds out which machines of a cluster file are running, and what their cluster reports. */
import type { UpgradeClusterAnswer } from "../../../api/upgrade-cluster.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import type { ClusterFileNodes } from "../../nodes/cluster-nodes.ts";
import { getWithDeadline } from "../../actions/power-off.ts";
import type { Known } from "../../engine/model.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import type { RunningMachine, ShutdownPlan, SurveyedMachine } from "./model.ts";
import { isClusterController, planClusterShutdown } from "./plan.ts";
import { loadNodes } from "../../engine/load.ts";

/** A status can be slow on a controller whose etcd has no quorum. */
const STATUS_TIMEOUT_MS = 90_000;

export interface ShutdownSurvey {
  readonly machines: readonly SurveyedMachine[];
  readonly plan: Result<ShutdownPlan, AppError>;
}

export async function surveyAndPlanShutdown(
  context: CctlContext,
  file: ClusterFileNodes,
): Promise<Result<ShutdownSurvey, AppError>> {
  const names = new Map(
    file.machines.flatMap(({ machine, pinned }) => (pinned ? [[pinned.address, machine.name]] : [])),
  );
  const read = (client: NodeClient) => surveyMachine(context, client, names.get(client.pin.address) ?? client.name);
  const loaded = await loadNodes(context, [...names.keys()], read, { checkIdentities: file.checkIdentities });
  if (!loaded.ok) return loaded;
  const found = new Map(loaded.value.nodes.map((machine) => [machine.name, machine]));
  const machines = file.machines.map(
    ({ machine: { name } }): SurveyedMachine => found.get(name) ?? { name, label: name, state: "not-enrolled" },
  );
  const running = machines.filter((machine) => machine.state === "running");
  const cluster = await readClusterStateInTime(context, running.filter(isClusterController));
  if (context.io.signal.aborted) return fail("interrupted", "interrupted; nothing was shut down");
  return ok({ machines, plan: planClusterShutdown(file.clusterName, machines, cluster) });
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

async function surveyMachine(context: CctlContext, client: NodeClient, name: string): Promise<Known<SurveyedMachine>> {
  const { address } = client.pin;
  // The cheap request comes first, so that a machine with a slow status is not mistaken for one that is off.
  const health = await getWithDeadline(context, address, "/v1/health");
  if (!health.ok && health.error.code === "unreachable") {
    const reason = stripNodeNameFromError(client.label, health.error).message;
    return ok({ name, label: name, state: "unreachable", address, reason });
  }
  const status = health.ok
    ? await getWithDeadline(context, address, "/v1/node", { withinMs: STATUS_TIMEOUT_MS })
    : health;
  return status.ok ? ok({ name, label: name, state: "running", address, client, status: status.value.json }) : status;
}
