/**
 * Reads and updates the peer URLs in etcd. A member runs at any address, but etcd keeps its original URL. While that is
 * wrong, no controller can join and the member cannot receive a snapshot. k0s has no command to change it, so this calls
 * etcd's JSON gateway.
 */
import { z } from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { requestLocalEtcd } from "./etcd-gateway.ts";
import type { EtcdMember } from "./members.ts";

export const ETCD_PEER_PORT = 2380;

export const formatEtcdPeerUrl = (address: string): string =>
  `https://${formatNodeAddress({ host: address, port: ETCD_PEER_PORT })}`;

/** etcd's JSON gateway encodes 64-bit numbers as strings. */
const memberList = z.looseObject({
  header: z.looseObject({ member_id: z.string() }),
  members: z
    .array(z.looseObject({ ID: z.string(), name: z.string().default(""), peerURLs: z.array(z.string()).default([]) }))
    .min(1),
});

async function callEtcdMemberApi(
  host: Host,
  verb: "list" | "update",
  body: object,
): Promise<Result<unknown, AppError>> {
  const response = await requestLocalEtcd(host, `member ${verb}`, `/v3/cluster/member/${verb}`, {
    post: JSON.stringify(body),
  });
  return response.ok ? ok(parseJson(response.value)) : response;
}

export interface EtcdMemberList {
  /** The ID of this node's member. */
  readonly ownId: string;
  readonly members: readonly (EtcdMember & { readonly id: string })[];
}

export async function listEtcdMembersWithIds(host: Host): Promise<Result<EtcdMemberList, AppError>> {
  const response = await callEtcdMemberApi(host, "list", {});
  if (!response.ok) return response;
  const list = memberList.safeParse(response.value).data;
  if (list === undefined) return fail("etcd", "the response from etcd is not a member list");
  const members = list.members.map(({ ID, name, peerURLs: [url = ""] }) => ({ id: ID, name, url }));
  return ok({ ownId: list.header.member_id, members });
}

export async function updateEtcdMemberUrl(host: Host, id: string, url: string): Promise<Result<void, AppError>> {
  const updated = await callEtcdMemberApi(host, "update", { ID: id, peerURLs: [url] });
  return updated.ok ? ok(undefined) : updated;
}

/** Sets the peer URL of this node's etcd member. It is safe to run again. */
export async function setEtcdPeerAddress(host: Host, address: string): Promise<Result<void, AppError>> {
  const listed = await listEtcdMembersWithIds(host);
  return listed.ok ? updateEtcdMemberUrl(host, listed.value.ownId, formatEtcdPeerUrl(address)) : listed;
}
