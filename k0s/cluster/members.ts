/** An etcd member as `k0s etcd member-list` prints it. */
import { getValueAtPath } from "../../config/path.ts";
import { isMap } from "../merge.ts";
import { parseJson } from "../../lib/core/json.ts";

export interface EtcdMember {
  /** The member's name, which is empty while it is still joining. */
  readonly name: string;
  /** The member's peer URL, such as `https://192.0.2.11:2380`. */
  readonly url: string;
}

/** Returns how many members a cluster of this size needs for quorum. */
export const etcdQuorumSize = (size: number): number => Math.floor(size / 2) + 1;

/** Parses `k0s etcd member-list` into members sorted by name. Returns undefined for any other output. */
export function parseEtcdMembers(stdout: string): readonly EtcdMember[] | undefined {
  const listed = getValueAtPath(parseJson(stdout), ["members"]);
  // The responding controller is itself a member, so an empty list is invalid. Accepting it would allow changes that
  // are safe only for a lone controller.
  if (!isMap(listed) || Object.keys(listed).length === 0) return undefined;
  const members = Object.entries(listed).map(([name, url]) => ({ name, url: typeof url === "string" ? url : "" }));
  return members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Finds this node among the etcd members. It prefers the recorded peer address, because a member's name can differ from
 * the Node's.
 */
export function findOwnEtcdMember<T extends EtcdMember>(
  members: readonly T[],
  own: { readonly hostname: string; readonly peerAddress?: string },
): T | undefined {
  const { hostname, peerAddress } = own;
  const byAddress = members.filter(({ url }) => peerAddress !== undefined && hostOfPeerUrl(url) === peerAddress);
  return byAddress[0] ?? members.find(({ name }) => name === hostname);
}

/**
 * Returns the kubectl command that removes a permanently lost controller from etcd. Nodes have no shell, so an operator
 * runs it with a kubeconfig.
 */
export const formatEtcdLeaveCommand = (member: string): string =>
  `kubectl patch etcdmember ${member} --type merge -p '{"spec":{"leave":true}}'`;

/** Describes how an operator removes a machine from its cluster, whether it is running or dead. */
export const describeMachineRemoval = (name: string): string =>
  `delete it from the cluster file and run \`cctl cluster apply -f FILE --remove ${name}\``;

/** Returns the host of a peer URL without IPv6 brackets, or an empty string if the URL is invalid. */
export const hostOfPeerUrl = (url: string): string =>
  URL.canParse(url) ? new URL(url).hostname.replaceAll(/[[\]]/g, "") : "";
