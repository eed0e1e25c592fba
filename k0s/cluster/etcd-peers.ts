/**
 * Finds out which etcd members are up, with one request to each member's peer port. This starts no program, and unlike
 * the client port, the peer port responds without a quorum.
 */
import { X509Certificate } from "node:crypto";
import { z } from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { K0S_DATA_DIR } from "../paths.ts";
import { type EtcdMember, etcdQuorumSize, hostOfPeerUrl } from "./members.ts";
import { formatEtcdPeerUrl } from "./peer-url.ts";

/** A voting member of etcd and whether it responded. */
export interface EtcdPeerStatus {
  readonly name: string;
  readonly address: string;
  readonly isUp: boolean;
}

const ETCD_PKI = `${K0S_DATA_DIR}/pki/etcd`;
const TIMEOUT_MS = 5_000;

const memberList = z
  .array(
    z.object({
      name: z.string().default(""),
      peerURLs: z.tuple([z.string()], z.string()),
      isLearner: z.boolean().default(false),
    }),
  )
  .min(1);
type ListedMember = z.infer<typeof memberList>[number];

/**
 * Returns the address of this node's etcd member, or undefined if k0s runs no etcd here. It is read from the peer
 * certificate, because `k0s.yaml` often leaves the choice to k0s.
 */
export async function readOwnEtcdPeerAddress(host: Host): Promise<string | undefined> {
  const pem = await host.files.readText(`${ETCD_PKI}/peer.crt`);
  const names = pem.ok ? alternativeNamesOf(pem.value) : "";
  const address = (/IP Address:([^,]+)/.exec(names) ?? /DNS:([^,]+)/.exec(names))?.[1];
  // The URL parser shortens an IPv6 address, as it does those in the member list.
  return address === undefined ? undefined : hostOfPeerUrl(formatEtcdPeerUrl(address));
}

function alternativeNamesOf(pem: string): string {
  try {
    return new X509Certificate(pem).subjectAltName ?? "";
  } catch {
    return "";
  }
}

/** Requests the member list from the peer port at `url`. */
async function requestMembers(host: Host, url: string): Promise<Result<readonly ListedMember[], AppError>> {
  const pems: string[] = [];
  for (const name of ["ca.crt", "peer.crt", "peer.key"]) {
    const text = await host.files.readText(`${ETCD_PKI}/${name}`);
    if (!text.ok) return text;
    pems.push(text.value);
  }
  const [trust = "", certificate = "", key = ""] = pems;
  const identity = { certificate, privateKey: new Secret("etcd's peer key", key) };
  const request = { trust, isTrustExclusive: true, identity, timeoutMs: TIMEOUT_MS, maxBytes: 65_536 } as const;
  const response = await host.http({ url: `${url}/members`, ...request });
  if (!response.ok) return response;
  const members = memberList.safeParse(parseJson(new TextDecoder().decode(response.value.body))).data;
  return members ? ok(members) : fail("etcd", `its response (status ${response.value.status}) is not a member list`);
}

/** Returns true if a member of this node's etcd cluster responds at the peer URL. */
export const isEtcdMemberResponding = async (host: Host, url: string): Promise<boolean> =>
  (await requestMembers(host, url)).ok;

/** Returns true if anything responds at the peer URL. Rejecting this node's certificate counts as a response. */
export async function isEtcdPeerPortOpen(host: Host, url: string): Promise<boolean> {
  const response = await host.http({ url: `${url}/version`, timeoutMs: TIMEOUT_MS, maxBytes: 65_536 });
  return response.ok || !["dns", "refused", "timeout"].includes(response.error.code);
}

/**
 * Returns the members known to this node's etcd, including joining ones, sorted by name. Returns undefined if etcd does
 * not respond. Without a quorum the list may be stale, so use `readEtcdMembers` for decisions.
 */
export async function readLocalEtcdMembers(host: Host): Promise<readonly EtcdMember[] | undefined> {
  const address = await readOwnEtcdPeerAddress(host);
  const members = address === undefined ? undefined : await requestMembers(host, formatEtcdPeerUrl(address));
  if (members?.ok !== true) return undefined;
  return members.value
    .map(({ name, peerURLs: [url] }) => ({ name, url }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Probes each voting etcd member and returns the results sorted by name. Fails if the member at `ownAddress`, which
 * supplies the list, does not respond.
 */
export async function probeEtcdPeers(
  host: Host,
  ownAddress: string,
): Promise<Result<readonly EtcdPeerStatus[], AppError>> {
  const members = await requestMembers(host, formatEtcdPeerUrl(ownAddress));
  if (!members.ok) return members;
  // A member that is still joining has no name or no vote yet. An older k0s gives it a vote at once, and it then counts
  // if there can be no quorum without it.
  const voters = members.value.filter(({ isLearner }) => !isLearner);
  const started = voters.filter(({ name }) => name !== "");
  const counted = started.length < etcdQuorumSize(voters.length) ? voters : started;
  const probes = counted.map(async ({ name, peerURLs: [url] }) => {
    const address = hostOfPeerUrl(url);
    // A lone member that has moved is still listed at its old address.
    const isSelf = address === ownAddress || members.value.length === 1;
    return { name: name || address, address, isUp: isSelf || (await requestMembers(host, url)).ok };
  });
  return ok((await Promise.all(probes)).toSorted((a, b) => (a.name < b.name ? -1 : 1)));
}

/**
 * Returns true if this node's etcd is running, has other members, and is a voting member in the list of each. Its own
 * list is not trusted, because that starts from its `--initial-cluster` flag, which does not mark learners.
 */
export async function hasJoinedEtcd(host: Host): Promise<boolean> {
  const ownAddress = await readOwnEtcdPeerAddress(host);
  const members = ownAddress === undefined ? undefined : await requestMembers(host, formatEtcdPeerUrl(ownAddress));
  if (members?.ok !== true) return false;
  const isSelf = ({ peerURLs: [url] }: ListedMember): boolean => hostOfPeerUrl(url) === ownAddress;
  const others = members.value.filter((member) => !isSelf(member));
  const lists = await Promise.all(others.map(({ peerURLs: [url] }) => requestMembers(host, url)));
  return lists.length > 0 && lists.every((list) => list.ok && list.value.some((one) => isSelf(one) && !one.isLearner));
}
