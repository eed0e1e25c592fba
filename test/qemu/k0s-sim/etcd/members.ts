/** Who is in etcd, as each member has it written down. */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { callApi, type KubeConfig } from "../api-client.ts";
import { readPair } from "../certificates.ts";
import type { ClusterConfig } from "../config.ts";
import { textAt } from "../config-values.ts";
import { writeWhole } from "../write-whole.ts";

export interface Member {
  /** Empty until it has started for the first time. */
  readonly name: string;
  /** `https://ADDRESS:2380`, which tells members apart. */
  readonly url: string;
  /** New, and without a vote until who leads k0s makes it a full one. */
  readonly isLearner: boolean;
}
export type Members = readonly Member[];

const membersPath = (dataDir: string): string => join(dataDir, "etcd/members.json");

export function readMembers(dataDir: string): Members {
  return existsSync(membersPath(dataDir)) ? (JSON.parse(readFileSync(membersPath(dataDir), "utf8")) as Members) : [];
}

export function writeMembers(dataDir: string, members: Members): void {
  mkdirSync(dirname(membersPath(dataDir)), { recursive: true, mode: 0o700 });
  writeWhole(membersPath(dataDir), `${JSON.stringify(members)}\n`);
}

/** What etcd says against one more, before anything is changed. */
export function refusedMember(members: Members, url: string): string | undefined {
  if (members.some((member) => member.url === url)) return "etcdserver: Peer URLs already exists";
  return members.some(({ isLearner }) => isLearner) ? "etcdserver: too many learner members in cluster" : undefined;
}

/** The member's name stays the system's host name unless the configuration gives one. */
export const memberName = (config: ClusterConfig): string =>
  textAt(config, "spec", "storage", "etcd", "extraArgs", "name") || hostname();

export const peerUrl = (address: string): string => `https://${address.includes(":") ? `[${address}]` : address}:2380`;

/** Speaks to a member with this node's own peer certificate. */
export function peerConfig(dataDir: string, url: string): KubeConfig {
  const ca = readPair(join(dataDir, "pki/etcd/ca"));
  const pair = readPair(join(dataDir, "pki/etcd/peer"));
  return { server: url, ca: ca?.cert ?? "", user: "etcd", ...pair };
}

/**
 * Here and at the others. Best effort: who is away takes it from the leader when it is back. This member is not told: the word
 * would come late, and undo a join that was let in meanwhile.
 */
export async function changeMembers(dataDir: string, ownUrl: string, members: Members): Promise<void> {
  writeMembers(dataDir, members);
  const tell = ({ url }: Member): Promise<unknown> =>
    callApi(peerConfig(dataDir, url), "POST", "/members", members, 1500);
  await Promise.allSettled(members.filter(({ url }) => url !== ownUrl).map(tell));
}
