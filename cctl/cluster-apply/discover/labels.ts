/** Queries and makes the changes to the Kubernetes Nodes of a cluster. plan-labels.ts plans the phase. */
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import { MAX_CONCURRENT_NODES, mapConcurrently } from "../../nodes/many-nodes.ts";
import { buildTaintsRequest, listControllerChanges, sendTaintsRequest } from "../../actions/worker-taints.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { callAnyController } from "../../engine/quorum.ts";
import type { Run } from "../../engine/run.ts";
import {
  type ClusterSnapshot,
  type MachinePhase,
  type PlannedMachine,
  isController,
  needsFirstBoot,
  problemFromError,
} from "../model.ts";
import { restoresOwnNode } from "../plan/labels.ts";
import { findMemberOfName } from "../plan/select.ts";

/** An earlier phase may have restarted the API servers. */
const RETRY = { retryForMs: 60_000, waitsFor: ["kubernetes"] } as const;

/** The Node's name and taints come from the file, never from the worker. */
const taintsRequestOf = ({ machine, document, answer, taints }: PlannedMachine) =>
  buildTaintsRequest(machine.name.toLowerCase(), document, taints ?? listControllerChanges(answer ?? {}));

/** Has a controller dry-run the taints of each worker whose Node differs, or that joins under its old Node. */
export function dryRunTaints(
  context: CctlContext,
  { machines, members, departures }: Pick<ClusterSnapshot, "machines" | "members" | "departures">,
): Promise<readonly PlannedMachine[]> {
  const isLeaving = ({ machine }: PlannedMachine): boolean =>
    departures.some(({ name }) => name === machine.name.toLowerCase());
  const controllers = machines.filter(runsControlPlane).filter((one) => !isLeaving(one));
  return mapConcurrently(machines, async (one): Promise<PlannedMachine> => {
    if (isController(one) || isLeaving(one) || one.problems.length > 0) return one;
    const isRejoining = needsFirstBoot(one) && members.ok && findMemberOfName(one, members.value)?.node !== undefined;
    if (!isRejoining && listControllerChanges(one.answer ?? {}).length === 0) return one;
    const planned = await callAnyController({ context, controllers }, (client) =>
      sendTaintsRequest(client, taintsRequestOf(one), { isDryRun: true }),
    );
    if (planned.ok) return planned.value.changes.length === 0 ? one : { ...one, taints: planned.value.changes };
    // A join must also work with older controllers. If the Node then differs, the worker reports that and the run fails.
    if (isRejoining) return one;
    return { ...one, problems: [problemFromError(planned.error)] };
  });
}

export async function executeNodeUpdates(
  run: Run,
  { nodes }: MachinePhase<"update-nodes">,
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    batchSize: MAX_CONCURRENT_NODES,
    async work(node) {
      run.report(node.label, "updating the labels and taints of its Node");
      const restored = restoresOwnNode(node) ? await restoreOwnNode(run, node) : ok(undefined);
      if (!restored.ok || node.taints === undefined) return restored;
      const request = taintsRequestOf(node);
      const sent = await callAnyController(
        run,
        (client) => sendTaintsRequest(client, request, { isDryRun: false }),
        RETRY,
      );
      run.changes.set(node, "taints", sent.ok ? "updated" : "not confirmed as updated");
      return sent;
    },
  });
  return failuresToResult(failures, (label) => `failed to update the Node of ${label}`);
}

/** A machine updates its own Node when it gets its document again. */
async function restoreOwnNode({ changes, etags }: Run, node: PlannedMachine): Promise<Result<unknown, AppError>> {
  const headers = { "If-Match": etags.get(node.label) ?? node.answer?.etag ?? "*" };
  return changes.track(
    node,
    "Node",
    "restored",
    await node.client.post("/v1/config", { document: node.text }, headers),
  );
}
