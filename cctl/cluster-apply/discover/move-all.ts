/** Has each machine in service dry-run its part in the move of the whole cluster. */
import { collectResults, ok } from "../../../lib/core/result.ts";
import { type Known, runsControlPlane } from "../../engine/model.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import type { ApplyRequest, PlannedMachine } from "../model.ts";
import { lintPendingChange } from "../plan/lint.ts";
import { buildMoveAllDryRun, planInterruptedMove, planMoveAll } from "../plan/move-all.ts";
import { isRequestFailure, readHasMoved } from "./dry-run.ts";

/** The controllers come first, because they tell where the workers reach the cluster afterward. */
export async function dryRunMoveAll(
  machines: readonly PlannedMachine[],
  request: ApplyRequest,
): Promise<Known<readonly PlannedMachine[]>> {
  const apiHosts: string[] = [];
  const dryRun = async (one: PlannedMachine, apiHost?: string): Promise<Known<PlannedMachine>> => {
    if (!one.status.bootstrapped || one.action === "replace" || lintPendingChange(one).length > 0) return ok(one);
    if (one.pending !== undefined) return ok(planInterruptedMove(one));
    // No controller has accepted the move, so the plan is refused or only rolls back.
    if (one.status.role === "worker" && apiHost === undefined) return ok({ ...one, problems: [] });
    const response = await one.client.post("/v1/config?dryRun=true", buildMoveAllDryRun(one, request, apiHost));
    if (!response.ok && isRequestFailure(response.error)) return response;
    const planned = response.ok ? ok(response.value.json) : response;
    if (planned.ok && planned.value.apiHost !== undefined) apiHosts.push(planned.value.apiHost);
    const hasMoved = await readHasMoved(one);
    return hasMoved.ok ? ok(planMoveAll(one, { planned, apiHost, hasMoved: hasMoved.value })) : hasMoved;
  };
  const first = collectResults(
    await mapConcurrently(machines, async (one) => (runsControlPlane(one) ? dryRun(one) : ok(one))),
  );
  if (!first.ok) return first;
  return collectResults(
    await mapConcurrently(first.value, async (one) => (runsControlPlane(one) ? ok(one) : dryRun(one, apiHosts[0]))),
  );
}
