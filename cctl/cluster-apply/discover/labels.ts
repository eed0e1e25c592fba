/** Finds out which of the workers' taints a controller has to change. */
import { buildTaintsRequest, listControllerChanges, sendTaintsRequest } from "../../actions/worker-taints.ts";
import type { CctlContext } from "../../cli/context.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { callAnyController } from "../../engine/quorum.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { type ClusterSnapshot, type PlannedMachine, isController, needsFirstBoot, problemFromError } from "../model.ts";
import { findMemberOfName } from "../plan/select.ts";

/** The Node's name and taints come from the file, never from the worker. */
export const taintsRequestOf = ({ machine, document, answer, taints }: PlannedMachine) =>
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
    // A failed dry run of the taints must not stop a worker from joining again.
    // If the Node then differs, the worker reports that and the run fails.
    if (isRejoining) return one;
    return { ...one, problems: [problemFromError(planned.error)] };
  });
}
