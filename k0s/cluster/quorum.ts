/** Finds out whether this controller's etcd has quorum, also while k0s keeps exiting for the lack of one. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { isUnitActiveOrStarting, k0sServiceName } from "../service/control.ts";
import { type EtcdPeerStatus, probeEtcdPeers, readOwnEtcdPeerAddress } from "./etcd-peers.ts";
import { etcdQuorumSize } from "./members.ts";
import { readEtcdMembers } from "./query.ts";

export interface EtcdVoter extends EtcdPeerStatus {
  readonly isSelf: boolean;
}

/** A k0s that started without quorum exits every two minutes. Its etcd is back within this time. */
const RESTART_POLLING = { intervalMs: 2_000, timeoutMs: 40_000 };

/** Lists the voting members that this node's etcd knows, and whether each responds. This needs no quorum. */
export async function probeEtcdVoters(host: Host): Promise<Result<readonly EtcdVoter[], AppError>> {
  const ownAddress = await readOwnEtcdPeerAddress(host);
  if (ownAddress === undefined) return fail("etcd", "failed to read this node's etcd peer certificate");
  const unit = await host.systemd.status(k0sServiceName("k0scontroller"));
  const peers = await pollUntil(
    host.clock,
    { ...RESTART_POLLING, ...(unit.ok && !isUnitActiveOrStarting(unit.value) && { maxAttempts: 1 }) },
    () => probeEtcdPeers(host, ownAddress),
    (result) => result.ok,
  );
  if (!peers.ok) {
    return fail("etcd", `etcd on this node is not responding: ${peers.error.message}`, {
      hint: "run `cctl status NODE` and `cctl logs NODE k0scontroller` to find the cause",
    });
  }
  // A lone member that has moved is still listed at its old address.
  return ok(peers.value.map((peer) => ({ ...peer, isSelf: peer.address === ownAddress || peers.value.length === 1 })));
}

export const isMajorityUp = (voters: readonly EtcdVoter[]): boolean =>
  voters.filter(({ isUp }) => isUp).length >= etcdQuorumSize(voters.length);

/**
 * Has etcd itself confirm its quorum, because a member can be part of one through connections that only its peers can
 * open. Without quorum, this takes until the query times out.
 */
export async function readEtcdQuorum(
  host: Host,
): Promise<Result<{ readonly hasQuorum: boolean; readonly members: readonly EtcdVoter[] }, AppError>> {
  const [confirmed, voters] = await Promise.all([readEtcdMembers(host), probeEtcdVoters(host)]);
  return voters.ok ? ok({ hasQuorum: confirmed.ok, members: voters.value }) : voters;
}
