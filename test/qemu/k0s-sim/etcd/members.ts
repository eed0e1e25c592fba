/** The simulated etcd member list, of which each member stores its own copy. */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { callSimApi, type SimKubeConfig } from "../api-client.ts";
import { readCertKeyPair } from "../certificates.ts";
import type { SimClusterConfig } from "../config.ts";
import { stringAtPath } from "../config-values.ts";
import { writeSimFileAtomically } from "../write-atomic.ts";

export interface SimEtcdMember {
  /** The name is empty until the member has started for the first time. */
  readonly name: string;
  /** The peer URL, `https://ADDRESS:2380`, which identifies the member. */
  readonly url: string;
  /** A learner is a new member that cannot vote until the k0s leader promotes it. */
  readonly isLearner: boolean;
}
export type SimEtcdMemberList = readonly SimEtcdMember[];

const membersPath = (dataDir: string): string => join(dataDir, "etcd/members.json");

export function readSimEtcdMembers(dataDir: string): SimEtcdMemberList {
  return existsSync(membersPath(dataDir))
    ? (JSON.parse(readFileSync(membersPath(dataDir), "utf8")) as SimEtcdMemberList)
    : [];
}

export function writeSimEtcdMembers(dataDir: string, members: SimEtcdMemberList): void {
  mkdirSync(dirname(membersPath(dataDir)), { recursive: true, mode: 0o700 });
  writeSimFileAtomically(membersPath(dataDir), `${JSON.stringify(members)}\n`);
}

/** Returns the error with which etcd would refuse to add this member, or undefined. */
export function findMemberAddError(members: SimEtcdMemberList, url: string): string | undefined {
  if (members.some((member) => member.url === url)) return "etcdserver: Peer URLs already exists";
  return members.some(({ isLearner }) => isLearner) ? "etcdserver: too many learner members in cluster" : undefined;
}

/** Returns the etcd member name from the configuration, or else the hostname. */
export const resolveEtcdMemberName = (config: SimClusterConfig): string =>
  stringAtPath(config, "spec", "storage", "etcd", "extraArgs", "name") || hostname();

export const formatSimPeerUrl = (address: string): string =>
  `https://${address.includes(":") ? `[${address}]` : address}:2380`;

/** Returns the client configuration for calling another member with this node's peer certificate. */
export function loadEtcdPeerCredentials(dataDir: string, url: string): SimKubeConfig {
  const ca = readCertKeyPair(join(dataDir, "pki/etcd/ca"));
  const pair = readCertKeyPair(join(dataDir, "pki/etcd/peer"));
  return { server: url, ca: ca?.cert ?? "", user: "etcd", ...pair };
}

/**
 * Stores the member list and sends it to the other members. Delivery is best effort, because an unreachable member
 * copies the list from the leader when it returns. This member is not notified: the message could arrive late and undo
 * a join that was accepted meanwhile.
 */
export async function broadcastMemberList(dataDir: string, ownUrl: string, members: SimEtcdMemberList): Promise<void> {
  writeSimEtcdMembers(dataDir, members);
  const notify = ({ url }: SimEtcdMember): Promise<unknown> =>
    callSimApi(loadEtcdPeerCredentials(dataDir, url), "POST", "/members", members, 1500);
  await Promise.allSettled(members.filter(({ url }) => url !== ownUrl).map(notify));
}
