/** Finds out whether a machine in service has to move to another address, and has it dry-run that. */
import type { ApplyAnswer } from "../../../api/wire.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import type { Document } from "../../../config/document.ts";
import { isSameIpAddress, parseIp } from "../../../config/ip.ts";
import { isAllowedNodeAddress } from "../../../config/node-addresses.ts";
import { canHaveMultipleControllers } from "../../../diff/cluster-content.ts";
import { type AppError, hasErrorCode } from "../../../lib/core/app-error.ts";
import { formatFinding } from "../../../lib/core/finding.ts";
import { formatNodeAddress } from "../../../lib/core/node-address.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { addressAfterMove, isOldAddress, planNodeMove } from "../../actions/move-node.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import { changesSharedSettings } from "../plan/lint.ts";
import {
  type ApplyRequest,
  type MachineMove,
  type PlannedMachine,
  isNamedIn,
  planProblem,
  problemFromError,
} from "../model.ts";

const assignsAddress = ({ links = [] }: Document, host: string): boolean =>
  parseIp(host) !== undefined &&
  links.some(({ addresses }) => addresses.some((cidr) => isSameIpAddress(cidr.split("/")[0] ?? cidr, host)));

/** With `node.addresses`, Kubernetes can move to another network while cctl reaches the machine where it did before. */
const keepsAddress = ({ document, current }: PlannedMachine, host: string): boolean =>
  !isAllowedNodeAddress(document, host) &&
  (assignsAddress(document, host) || current === undefined || !assignsAddress(current.document, host));

const hasLostAddress = ({ status }: PlannedMachine): boolean =>
  status.health.checks.some(({ name, ok: isOk }) => name === "address" && !isOk);

/** The node's refusal of links that remove its address has no reason code of its own. */
const refusesNewAddress = ({ problems }: PlannedMachine): boolean =>
  problems.some((problem) => formatFinding(problem).includes("cctl cluster move"));

/** Takes a machine with the result of its ordinary dry run, and returns it unchanged unless it has to move. */
export async function dryRunMove(
  one: PlannedMachine,
  request: ApplyRequest,
): Promise<Result<PlannedMachine, AppError>> {
  const { machine, pin, document, current } = one;
  const found = getMachineEndpoint(pin);
  if (found === undefined || current === undefined) return ok(one);
  const listed = getMachineEndpoint(machine);
  const place = listed ?? found;
  const isAway = one.isThroughTunnel !== true && formatNodeAddress(place) !== pin.address;
  const move: MachineMove = { place, kind: "links", isStopped: false };
  if (!isAway && hasUnconfirmedMove(one, current.document, place.host, request))
    return ok(requireFlag({ ...one, problems: [] }, { ...move, kind: "unconfirmed" }, request));
  if (isAway && !assignsAddress(document, place.host)) {
    const message = `it responds at ${found.host}, and its links in the file do not give it the address ${place.host}`;
    const hint = `add that address to its links; or change its DHCP reservation, run \`cctl reboot ${one.client.name}\` and run this command again`;
    return ok({ ...one, problems: [planProblem("cannot-move", message, hint)] });
  }
  const isRefused = refusesNewAddress(one);
  if (!isRefused && !hasLostAddress(one))
    return isAway ? ok(requireFlag(one, move, request)) : checkRebootAfterMove(one, request);

  // A coordinated dry run queries etcd, which takes half a minute to fail on a controller that is down.
  const mayChangeSharedSettings = runsControlPlane(one) && (one.answer === undefined || changesSharedSettings(one));
  const planned = await planNodeMove(one.client, {
    document: one.text,
    move: canHaveMultipleControllers(document) && hasPeersOrVip(one) ? { skipQuorumCheck: true } : {},
    secrets: one.secrets,
    ...(mayChangeSharedSettings && { coordinated: true }),
    ...(request.acknowledgesPatch && { acknowledge: true }),
  });
  if (!planned.ok && hasErrorCode(planned.error, "unreachable", "interrupted", "not-authorised")) return planned;
  if (!planned.ok || planned.value.move === undefined) {
    // The lost address may be that of an overlay that is down, or the file's links may bring it back.
    if (isAway && !isRefused) return ok(requireFlag(one, move, request));
    if (planned.ok || !(isRefused || isNamedIn(request.move, machine))) return ok(one);
    return ok({ ...one, problems: [problemFromError(stripNodeNameFromError(one.client.label, planned.error))] });
  }
  return ok(
    withPlannedMove(one, planned.value, { ...move, place: listed ?? addressAfterMove(found, planned.value) }, request),
  );
}

/** Earlier releases can move a lone controller, but do not know `skipQuorumCheck`. */
const hasPeersOrVip = ({ document, status }: PlannedMachine): boolean =>
  document.join !== undefined || document.ha.enabled || (status.etcd?.members.length ?? 0) > 1;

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
  const planned = { ...move, kind: "cluster-address", to, isStopped: stopped } as const;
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
async function checkRebootAfterMove(
  one: PlannedMachine,
  request: ApplyRequest,
): Promise<Result<PlannedMachine, AppError>> {
  if (one.status.config.state !== "pending") return ok(one);
  const response = await one.client.get("/v1/config/status");
  if (!response.ok) return response;
  if (!response.value.json.reasons.some(({ code }) => code === "moved")) return ok(one);
  if (isNamedIn(request.move, one.machine)) return ok({ ...one, needsReboot: true });
  const message = "it has moved, but its running pods still use the old address";
  const hint = `finish the move, which reboots it: ${request.command} --move ${one.machine.name}`;
  return ok({ ...one, problems: [...one.problems, planProblem("needs-move", message, hint)] });
}
