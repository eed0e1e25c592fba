/**
 * Checks that etcd keeps or regains its quorum when a controller moves. The member keeps its identity and data: it
 * connects to the others from its new address, which works before they know that address.
 */
import type { Document } from "../../config/document.ts";
import { isEtcdPeerPortOpen } from "../../k0s/cluster/etcd-peers.ts";
import { readSavedMemberAddresses } from "../../k0s/cluster/known-controllers.ts";
import { etcdQuorumSize, findOwnEtcdMember, hostOfPeerUrl } from "../../k0s/cluster/members.ts";
import { formatEtcdPeerUrl, listEtcdMembersWithIds } from "../../k0s/cluster/peer-url.ts";
import { readEtcdMembers } from "../../k0s/cluster/query.ts";
import { checkOtherControllersAlive } from "../../k0s/cluster/spare.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { ADDRESS_MOVE_REFUSED_CODE, type AddressMove, CHANGE_IP_BY_RESTORE_HINT } from "./plan.ts";

export interface EtcdMoveCheck {
  readonly document: Document;
  readonly hostname: string;
  readonly move: AddressMove;
  /** True in a dry run whose caller brings back the other controllers, or opens their firewalls, before the move. */
  readonly skipsQuorumCheck: boolean;
}

/**
 * Returns true if a move was rolled back after etcd had been given the new address, and the member is now too far behind
 * to start at the old one. Moving it again is the way forward, as if it had lost that address.
 */
export const isMemberStranded = async (host: Host, { meta }: Pick<NodeStateStore, "meta">): Promise<boolean> =>
  meta.get("peer-address-due") !== undefined && !(await listEtcdMembersWithIds(host)).ok;

/** Returns the peer addresses of the other etcd members, or the reason why this one cannot move now. */
export function checkEtcdAllowsMove(
  host: Host,
  paths: Pick<NodePaths, "stateDir">,
  check: EtcdMoveCheck,
): Promise<Result<readonly string[], AppError>> {
  return check.move.isHeld ? checkStoppedMember(host, paths, check) : checkRunningMember(host, check);
}

async function checkRunningMember(
  host: Host,
  { hostname, move, skipsQuorumCheck }: EtcdMoveCheck,
): Promise<Result<readonly string[], AppError>> {
  const members = await readEtcdMembers(host);
  if (!members.ok)
    return fail("etcd", "failed to check whether the cluster has other controllers", { cause: members.error });
  const gateway = await listEtcdMembersWithIds(host);
  if (!gateway.ok) {
    return fail(ADDRESS_MOVE_REFUSED_CODE, "cannot update the peer address in etcd", {
      cause: gateway.error,
      hint: CHANGE_IP_BY_RESTORE_HINT,
    });
  }
  if (members.value.length < 2) return ok([]);
  const own = findOwnEtcdMember(members.value, { hostname, ...(move.from && { peerAddress: move.from }) });
  const alive = skipsQuorumCheck ? ok(undefined) : await checkOtherControllersAlive(host, hostname);
  return alive.ok ? ok(members.value.filter((one) => one !== own).map(({ url }) => hostOfPeerUrl(url))) : alive;
}

/** k0s is waiting for its lost address, so the members come from the list that the node saved while etcd ran. */
async function checkStoppedMember(
  host: Host,
  paths: Pick<NodePaths, "stateDir">,
  { document, move: { from, to }, skipsQuorumCheck }: EtcdMoveCheck,
): Promise<Result<readonly string[], AppError>> {
  const saved = await readSavedMemberAddresses(host, paths, document);
  if (!saved.ok) return saved;
  const own = [from ?? to, to].map((address) => hostOfPeerUrl(formatEtcdPeerUrl(address)));
  const others = saved.value.filter((address) => !own.includes(address));
  if (skipsQuorumCheck) return ok(others);
  const isOpen = await Promise.all(others.map((address) => isEtcdPeerPortOpen(host, formatEtcdPeerUrl(address))));
  const silent = others.filter((_, at) => !isOpen[at]);
  const size = others.length + 1;
  if (size - silent.length >= etcdQuorumSize(size)) return ok(others);
  return fail(
    "members-silent",
    `etcd would have no quorum after the move: this node cannot reach the controllers at ${silent.join(", ")}`,
    {
      hint: `start them at those addresses; if they have a firewall, add ${to} to their firewall.members, which \`cctl cluster apply -f FILE --move NAME\` does for you`,
    },
  );
}
