/** Checks the node, its link and its cluster before an address change modifies anything. */
import type { Document } from "../../config/document.ts";
import { nodeIps } from "../../k0s/addresses.ts";
import { joins, unitOf } from "../../k0s/argv.ts";
import { readMembers } from "../../k0s/cluster/ask.ts";
import { readOwnMember } from "../../k0s/cluster/peer-url.ts";
import { readNodes } from "../../k0s/nodes/drain.ts";
import { parseUnit } from "../../k0s/parse.ts";
import { unitFile } from "../../k0s/paths.ts";
import { withCommand, withNodeIps } from "../../k0s/unit.ts";
import { whoAnswers } from "../../k0s/vip/ask.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isSameAddress } from "../../provision/machine/addresses.ts";
import type { Network } from "../../provision/machine/facts.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { foreseeNetwork } from "../../provision/network/foresee.ts";
import type { Baseline } from "../../state/model.ts";
import { mayBeSeveral } from "../cluster-content.ts";
import {
  BY_JOINING,
  BY_RESTORE,
  CANNOT_MOVE,
  endpointOf,
  isOnMachine,
  type Move,
  type MoveInput,
  planMove,
} from "./plan.ts";

/**
 * Plans an address change and checks it against the live node and cluster. Returns undefined if the node already has
 * the target address.
 */
export async function lookAtMove(
  host: Host,
  { hostname, addresses: recorded }: Baseline,
  request: Pick<MoveInput, "running" | "proposal" | "address">,
): Promise<Result<Move | undefined, AppError>> {
  const { running, proposal } = request;
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const planned = planMove({ ...request, recorded, network: network.value });
  if (!planned.ok || planned.value === undefined) return planned;
  const move = planned.value;
  const refusal =
    (await checkEtcdAllowsMove(host, running, move)) ??
    (await checkWorkersAllowMove(host, running, move, hostname)) ??
    (await checkAddressIsFree(host, proposal, move, network.value));
  if (refusal !== undefined) return refusal;
  const path = unitFile(unitOf(running));
  const text = await host.files.readText(path);
  if (!text.ok) return text;
  const command = parseUnit(text.value);
  if (!command.ok) return command;
  const content = withCommand(text.value, withNodeIps(command.value, nodeIps(running, move.addresses)));
  return ok({ ...move, unit: { old: text.value, file: { path, mode: 0o644, content } } });
}

type MoveCheckResult = Promise<Result<never, AppError> | undefined>;

export const notAlone = (what: string): Result<never, AppError> =>
  fail(CANNOT_MOVE, `${what}, and the others would go on calling the old address`, { hint: BY_JOINING });

/**
 * etcd cannot be queried while k0s is waiting for a missing address. On the cluster's first controller, the check is
 * then made at the new address, before the change can be confirmed.
 */
async function checkEtcdAllowsMove(host: Host, document: Document, { isHeld }: Move): MoveCheckResult {
  if (!mayBeSeveral(document)) return undefined;
  const members = await readMembers(host);
  if (!members.ok) {
    if (isHeld) return joins(document) ? notAlone("this controller has joined others") : undefined;
    return fail("etcd", "whether there are other controllers is not known", { cause: members.error });
  }
  if (members.value.length > 1) {
    return notAlone(`this is one of the controllers ${members.value.map(({ name }) => name).join(", ")}`);
  }
  const own = await readOwnMember(host);
  if (own.ok) return undefined;
  return fail(CANNOT_MOVE, "etcd could not be told the new address", { cause: own.error, hint: BY_RESTORE });
}

/**
 * Workers always connect to the address in their join token. If that address is already gone, the move does them no
 * further harm.
 */
async function checkWorkersAllowMove(host: Host, document: Document, move: Move, hostname: string): MoveCheckResult {
  const { from, to, isHeld } = move;
  if (document.role === "worker" || document.role === "single" || endpointOf(document) !== undefined) return undefined;
  if (isHeld || from === undefined || isSameAddress(from, to)) return undefined;
  const nodes = await readNodes(host);
  if (!nodes.ok) return fail("kubernetes", "whether there are workers is not known", { cause: nodes.error });
  const others = nodes.value.map(({ name }) => name).filter((name) => name !== hostname.toLowerCase());
  if (others.length === 0) return undefined;
  return fail(CANNOT_MOVE, `workers know this controller by ${from} alone: ${others.join(", ")}`, {
    hint: "reset them, which keeps their data disks, delete their Nodes, move it, and let them join again",
  });
}

/** Checks that no other machine uses the new address. A bond or VLAN that does not exist yet cannot be probed. */
async function checkAddressIsFree(host: Host, proposal: Document, { to }: Move, network: Network): MoveCheckResult {
  if (isOnMachine(network, to)) return undefined;
  const link = foreseeNetwork(proposal, network).links.find((one) => isOnMachine({ links: [one], routes: [] }, to));
  const [other] = (link && (await whoAnswers(host, { device: link.name, address: to }))) ?? [];
  if (other === undefined) return undefined;
  return fail(CANNOT_MOVE, `the machine ${other} answers for ${to} already`, { hint: "choose another address" });
}
