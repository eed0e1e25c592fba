/**
 * Where etcd says that this member is. A lone member runs at any address, but etcd keeps the URL that it was founded with, and
 * no controller can join while that is wrong. k0s has no command that changes it, so etcd's own JSON gateway is asked, with
 * the certificate that k0s makes for the API server.
 */
import { z } from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { formatAddress } from "../../lib/core/node-address.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { K0S_DATA } from "../paths.ts";

export const ETCD_URL = "https://127.0.0.1:2379";
export const ETCD_FILES = {
  authority: `${K0S_DATA}/pki/etcd/ca.crt`,
  certificate: `${K0S_DATA}/pki/apiserver-etcd-client.crt`,
  key: `${K0S_DATA}/pki/apiserver-etcd-client.key`,
} as const;
export const PEER_PORT = 2380;

/** Numbers of 64 bits come as text. */
const memberList = z.looseObject({
  header: z.looseObject({ member_id: z.string() }),
  members: z.array(z.looseObject({ ID: z.string() })).min(1),
});

async function askEtcd(host: Host, verb: "list" | "update", body: object): Promise<Result<unknown, AppError>> {
  const pems: string[] = [];
  for (const path of [ETCD_FILES.authority, ETCD_FILES.certificate, ETCD_FILES.key]) {
    const text = await host.files.readText(path);
    if (!text.ok) return fail("etcd", `etcd can't be asked: ${text.error.message}`);
    pems.push(text.value);
  }
  const [trust = "", certificate = "", key = ""] = pems;
  const answer = await host.http({
    url: `${ETCD_URL}/v3/cluster/member/${verb}`,
    post: JSON.stringify(body),
    trust,
    isTrustAlone: true,
    identity: { certificate, privateKey: new Secret("the key of etcd's client", key) },
    timeoutMs: 15_000,
    maxBytes: 65_536,
  });
  if (!answer.ok) return fail("etcd", `etcd can't be asked: ${answer.error.message}`);
  const text = new TextDecoder().decode(answer.value.body);
  if (answer.value.status === 200) return ok(parseJson(text));
  return fail("etcd", `etcd answers ${answer.value.status} to member ${verb}: ${text.trim().slice(0, 200)}`);
}

/** The id of this member, and how many there are with it. */
export async function readOwnMember(
  host: Host,
): Promise<Result<{ readonly id: string; readonly count: number }, AppError>> {
  const answer = await askEtcd(host, "list", {});
  if (!answer.ok) return answer;
  const list = memberList.safeParse(answer.value).data;
  if (list === undefined) return fail("etcd", "etcd answered with something that is no list of members");
  return ok({ id: list.header.member_id, count: list.members.length });
}

/** May be run again. */
export async function setPeerAddress(host: Host, address: string): Promise<Result<void, AppError>> {
  const own = await readOwnMember(host);
  if (!own.ok) return own;
  const peerURLs = [`https://${formatAddress({ host: address, port: PEER_PORT })}`];
  const updated = await askEtcd(host, "update", { ID: own.value.id, peerURLs });
  return updated.ok ? ok(undefined) : updated;
}
