/** Decides what `--move all` does to one machine, and when a file can be applied only with that flag. */
import type { ApplyAnswer, ApplyBody } from "../../../api/wire.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { changesVirtualIp } from "../../../diff/growth.ts";
import { isSameJson } from "../../../lib/core/canonical-json.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import type { Known } from "../../engine/model.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import {
  type ApplyRequest,
  type MachineMove,
  type PlannedMachine,
  type RenderedMachine,
  planProblem,
  problemFromError,
} from "../model.ts";
import { isMoveUnfinished, needsSecondAddress } from "./move-documents.ts";
import { assignsAddress, findPlace, refuseUnassignedAddress, toMoveDryRun } from "./new-address.ts";

/** Returns the reason why the file needs `--move all`. Applying it otherwise would cut off the machines that have not moved. */
export function findMissingMoveAll(machines: readonly RenderedMachine[], request: ApplyRequest): Finding | undefined {
  if (request.movesAll) return undefined;
  const [reason] = machines.flatMap(({ label, status, current, document, machine }) => {
    if (!status.bootstrapped || current === undefined) return [];
    const { keptAddress: kept } = status;
    if (isMoveUnfinished(current.text) && !isSameJson(current.document.links, document.links))
      return `the move of the cluster is unfinished on ${label}`;
    if (kept && getMachineEndpoint(machine)?.host === kept.lease && !assignsAddress(document, kept.address))
      return `the network has changed: ${label} has the new address ${kept.lease}, and still keeps ${kept.address}`;
    return changesVirtualIp(current.document, document)
      ? `the file changes the virtual IP to ${document.ha.virtualIP}`
      : [];
  });
  if (reason === undefined) return undefined;
  const command = request.command.replaceAll(/ --move \S+/g, "");
  return planProblem("needs-move", reason, `move all machines, which keeps their data: ${command} --move all`);
}

/** It follows the ordinary dry run, which finds the secrets that the machine lacks and any change of shared settings. */
export const buildMoveAllDryRun = (
  one: PlannedMachine,
  request: ApplyRequest,
  apiHost: string | undefined,
): ApplyBody =>
  toMoveDryRun(one, { skipQuorumCheck: true, withCluster: apiHost === undefined ? {} : { apiHost } }, request);

interface MoveAllDryRun {
  /** The response to `buildMoveAllDryRun`. */
  readonly planned: Known<ApplyAnswer>;
  readonly apiHost: string | undefined;
  /** True if the machine has moved, and its pods still use the old address. */
  readonly hasMoved: boolean;
}

/**
 * Plans a machine whose change an interrupted run has left unconfirmed. A rollback of the second address or of the
 * firewall's new operators would lock cctl out, so such a change is confirmed. Any other is rolled back.
 */
export function planInterruptedMove(one: PlannedMachine): PlannedMachine {
  const found = findPlace(one);
  if (found === undefined) return one;
  const { place, isAway } = found;
  const moving = {
    ...one,
    action: "move",
    move: { kind: "unconfirmed", place, isStopped: false },
    problems: [],
  } as const;
  const isAtNewAddress = !isAway && one.current !== undefined && !assignsAddress(one.current.document, place.host);
  const hasRestarted = one.pending?.steps.some(({ id }) => id.startsWith("apply:restart:")) === true;
  const hasNewOperators = !isSameJson(one.current?.document.firewall?.operators, one.document.firewall?.operators);
  const isWayIn = (isAtNewAddress && needsSecondAddress(moving)) || (!isAway && hasNewOperators);
  return isWayIn && !hasRestarted ? moving : { ...one, problems: [] };
}

export function planMoveAll(one: PlannedMachine, { planned, apiHost, hasMoved }: MoveAllDryRun): PlannedMachine {
  const found = findPlace(one);
  if (found === undefined) return one;
  const { place, isAway } = found;
  if (isAway && !assignsAddress(one.document, place.host)) return refuseUnassignedAddress(one, place);
  if (!planned.ok)
    return { ...one, problems: [problemFromError(stripNodeNameFromError(one.client.label, planned.error))] };
  const answer = planned.value;
  const address = answer.fields.some(({ path }) => path === "address") ? answer.move?.to : undefined;
  const hasNewEndpoint = answer.fields.some(({ path }) => /^(?:cluster\.endpoint|endpoint|ha\.virtualIP)$/.test(path));
  const withCluster = apiHost === undefined ? {} : { apiHost };
  const move: MachineMove = {
    kind: "cluster-address",
    place,
    isStopped: answer.move?.stopped === true,
    ...(address !== undefined && { to: address }),
    ...(hasNewEndpoint && { endpoint: answer.apiHost ?? apiHost }),
    // The document of the switch has both addresses, so the request says which one is meant.
    ...(answer.move && { request: { ...(address !== undefined && { address }), withCluster } }),
  };
  const moving = { ...one, answer, move, needsReboot: hasMoved };
  if (answer.move === undefined && !needsSecondAddress(moving)) return { ...one, needsReboot: hasMoved };
  return { ...moving, action: "move", problems: one.problems.filter(({ code }) => code === "secret-missing") };
}
