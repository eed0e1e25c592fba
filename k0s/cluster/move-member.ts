/**
 * Gives another controller's etcd member its new peer URL. A member that has been down for long needs a snapshot, which
 * the leader sends to the URL in the member list. Until then it serves no clients, so it cannot change the URL itself.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isEtcdMemberResponding } from "./etcd-peers.ts";
import { findOwnEtcdMember, hostOfPeerUrl } from "./members.ts";
import { formatEtcdPeerUrl, listEtcdMembersWithIds, updateEtcdMemberUrl } from "./peer-url.ts";

export interface EtcdMemberMove {
  readonly hostname: string;
  /** The previous peer address, which identifies a member whose name is not its hostname. */
  readonly from: string;
  readonly to: string;
}

/**
 * Updates the peer URL only if the member has left its listed address and an etcd of this cluster responds at the new
 * one. Returns false if the member already has that URL.
 */
export async function moveEtcdMember(
  host: Host,
  { hostname, from, to }: EtcdMemberMove,
): Promise<Result<boolean, AppError>> {
  const listed = await listEtcdMembersWithIds(host);
  if (!listed.ok) return listed;
  const { members } = listed.value;
  const url = formatEtcdPeerUrl(to);
  if (members.some((one) => hostOfPeerUrl(one.url) === hostOfPeerUrl(url))) return ok(false);
  const member = findOwnEtcdMember(members, { hostname, peerAddress: from });
  if (member === undefined) return fail("cannot-move", `etcd has no member named ${hostname} and none at ${from}`);
  if (await isEtcdMemberResponding(host, member.url))
    return fail("alive", `the etcd member ${member.name} still responds at ${hostOfPeerUrl(member.url)}`);
  if (!(await isEtcdMemberResponding(host, url)))
    return fail("members-silent", `no etcd member of this cluster responds at ${to}`);
  const updated = await updateEtcdMemberUrl(host, member.id, url);
  return updated.ok ? ok(true) : updated;
}
