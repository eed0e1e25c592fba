/** Decides whether a machine in service has to move to another address. */
import { hasFault } from "../../../api/checks/faults.ts";
import type { ApplyBody } from "../../../api/config.ts";
import type { ApplyAnswer } from "../../../api/wire.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import type { Document } from "../../../config/document.ts";
import { isSameIpAddress, parseIp } from "../../../config/values/ip.ts";
import { isAllowedNodeAddress } from "../../../config/kubernetes/node-addresses.ts";
import { canHaveMultipleControllers } from "../../../diff/cluster-content.ts";
import { findRefusal } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { parseJson } from "../../../lib/core/json.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../../lib/core/node-address.ts";
import { addressAfterMove, isOldAddress } from "../../actions/move-address.ts";
import { type Known, runsControlPlane } from "../../engine/model.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import {
  type ApplyRequest,
  type MachineMove,
  type PlannedMachine,
  isNamedIn,
  planProblem,
  problemFromError,
} from "../model.ts";
import { changesSharedSettings } from "./lint.ts";
import type { DryRun } from "./machine.ts";

export const assignsAddress = ({ links = [] }: Document, host: string): boolean =>
  parseIp(host) !== undefined &&
  links.some(({ addresses }) => addresses.some((cidr) => isSameIpAddress(cidr.split("/")[0] ?? cidr, host)));

/** With `node.addresses`, Kubernetes can move to another network while cctl reaches the machine where it did before. */
const keepsAddress = ({ document, current }: PlannedMachine, host: string): boolean =>
  !isAllowedNodeAddress(document, host) &&
  (assignsAddress(document, host) || current === undefined || !assignsAddress(current.document, host));

const hasLostAddress = ({ status }: PlannedMachine): boolean => hasFault(status, "address-lost");

function refusesNewAddress({ response }: DryRun): boolean {
  const body = parseJson((!response.ok && findRefusal(response.error)) || "") as { problems?: Finding[] } | undefined;
  return body?.problems?.some(({ code }) => code === "known-address") === true;
}

/** Returns the request that dry-runs a move, if the ordinary dry run or the machine's health calls for one. */
export function buildMoveDryRun(one: PlannedMachine, dryRun: DryRun, request: ApplyRequest): ApplyBody | undefined {
  if (!refusesNewAddress(dryRun) && !hasLostAddress(one)) return undefined;
  const move = canHaveMultipleControllers(one.document) ? { skipQuorumCheck: true } : {};
  return toMoveDryRun(one, move, request);
}

export function toMoveDryRun(
  one: PlannedMachine,
  move: NonNullable<ApplyBody["move"]>,
  request: ApplyRequest,
): ApplyBody {
  // A coordinated dry run queries etcd, which takes half a minute to fail on a controller that is down.
  const mayChangeSharedSettings = runsControlPlane(one) && (one.answer === undefined || changesSharedSettings(one));
  return {
    document: one.text,
    move,
    secrets: { ...one.contents, ...one.secrets },
    ...(mayChangeSharedSettings && { coordinated: true, prune: request.prune }),
    ...(request.acknowledgesPatch && { acknowledge: true }),
  };
}

/** Returns where the file wants the machine, or else where it responds. It is away if it responds somewhere else. */
export function findPlace({
  machine,
  pin,
  isThroughTunnel,
}: PlannedMachine): { place: NodeApiEndpoint; isAway: boolean } | undefined {
  const place = getMachineEndpoint(machine) ?? getMachineEndpoint(pin);
  return place && { place, isAway: isThroughTunnel !== true && formatNodeAddress(place) !== pin.address };
}

/** Returns the machine unchanged unless it has to move. `planned` is its response to `buildMoveDryRun`. */
export function planNewAddress(
  one: PlannedMachine,
  { planned, hasMoved, ...dryRun }: DryRun & { planned: Known<ApplyAnswer> | undefined; hasMoved: boolean },
  request: ApplyRequest,
): PlannedMachine {
  const { machine, document, current } = one;
  const found = findPlace(one);
  if (found === undefined || current === undefined) return one;
  const { place, isAway } = found;
  const move: MachineMove = { place, kind: "links", isStopped: false };
  if (!isAway && hasUnconfirmedMove(one, current.document, place.host, request))
    return requireFlag({ ...one, problems: [] }, { ...move, kind: "unconfirmed" }, request);
  if (isAway && !assignsAddress(document, place.host)) return refuseUnassignedAddress(one, place);
  if (planned?.ok === true && planned.value.move !== undefined)
    return withPlannedMove(
      one,
      planned.value,
      { ...move, place: getMachineEndpoint(machine) ?? addressAfterMove(place, planned.value) },
      request,
    );
  const isRefused = refusesNewAddress(dryRun);
  if (isAway && !isRefused) return requireFlag(one, move, request);
  if (planned === undefined) return hasMoved ? requireReboot(one, request) : one;
  // The lost address may be that of an overlay that is down, or the file's links may bring it back.
  const isWanted = isAway || isNamedIn(request.move, machine);
  if (planned.ok || !(isRefused || isWanted)) return one;
  const problem = problemFromError(stripNodeNameFromError(one.client.label, planned.error));
  return { ...one, problems: isWanted ? [problem] : [...one.problems, problem] };
}

export function refuseUnassignedAddress(one: PlannedMachine, { host }: NodeApiEndpoint): PlannedMachine {
  const message = `it responds at ${getMachineEndpoint(one.pin)?.host}, and its links in the file do not give it the address ${host}`;
  const hint = `add that address to its links; or change its DHCP reservation, run \`cctl reboot ${one.client.name}\` and run this command again`;
  return { ...one, problems: [planProblem("cannot-move", message, hint)] };
}

function withPlannedMove(
  one: PlannedMachine,
  answer: ApplyAnswer,
  move: MachineMove,
  request: ApplyRequest,
): PlannedMachine {
  const { to = "", stopped = false } = answer.move ?? {};
  if (isOldAddress(move.place, answer) && !keepsAddress(one, move.place.host)) {
    const message = `its links give it the address ${to}, but its address in the file is still ${move.place.host}`;
    return { ...one, problems: [planProblem("cannot-move", message, `change its address to ${to}`)] };
  }
  const problems = one.problems.filter(({ code }) => code === "secret-missing");
  const planned = { ...move, kind: "cluster-address", to, isStopped: stopped, request: {} } as const;
  return requireFlag({ ...one, answer, problems }, planned, request);
}

/**
 * Detects a move that was applied but never confirmed. Either the pending change restarted k0s although the node lost
 * its recorded address, or a machine named in `--move` responds at a static address that only the new document assigns.
 */
function hasUnconfirmedMove(one: PlannedMachine, confirmed: Document, host: string, request: ApplyRequest): boolean {
  if (one.pending === undefined) return false;
  const hasRestarted = one.pending.steps.some(({ id }) => id.startsWith("apply:restart:"));
  const isNewlyAssigned = assignsAddress(one.document, host) && !assignsAddress(confirmed, host);
  return (hasRestarted && hasLostAddress(one)) || (isNewlyAssigned && isNamedIn(request.move, one.machine));
}

function requireFlag(one: PlannedMachine, move: MachineMove, request: ApplyRequest): PlannedMachine {
  if (isNamedIn(request.move, one.machine)) return { ...one, action: "move", move };
  const to = move.to ?? move.place.host;
  const message = move.isStopped
    ? `its address has changed to ${to}, and k0s does not start until the cluster knows it there`
    : `its address changes to ${to}`;
  const hint = `move it, which keeps its data: ${request.command} --move ${one.machine.name}`;
  return { ...one, problems: [...one.problems, planProblem("needs-move", message, hint)] };
}

/** The reboot that ends a move is part of the next plan, so that it also happens after an interruption. */
function requireReboot(one: PlannedMachine, request: ApplyRequest): PlannedMachine {
  if (isNamedIn(request.move, one.machine)) return { ...one, needsReboot: true };
  const message = "it has moved, but its running pods still use the old address";
  const hint = `finish the move, which reboots it: ${request.command} --move ${one.machine.name}`;
  return { ...one, problems: [...one.problems, planProblem("needs-move", message, hint)] };
}
