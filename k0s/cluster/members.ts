/** Members of etcd, as `k0s etcd member-list` prints them, and which of them a node is. */
import { isMap, valueAt } from "../merge.ts";
import { parseJson } from "../../lib/core/json.ts";

export interface Member {
  /** Empty while it has only begun to join. */
  readonly name: string;
  /** `https://192.0.2.11:2380` */
  readonly url: string;
}

/** By name; undefined when it printed something else. */
export function parseMembers(stdout: string): readonly Member[] | undefined {
  const listed = valueAt(parseJson(stdout), ["members"]);
  // Who answers is one itself: none at all is no answer, and would let a change through that is meant for a lone controller.
  if (!isMap(listed) || Object.keys(listed).length === 0) return undefined;
  const members = Object.entries(listed).map(([name, url]) => ({ name, url: typeof url === "string" ? url : "" }));
  return members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** By the peer address where it is recorded: a member's name need not be the Node's. */
export function ownMember(
  members: readonly Member[],
  own: { readonly hostname: string; readonly peerAddress?: string },
): Member | undefined {
  const { hostname, peerAddress } = own;
  const byAddress = members.filter(({ url }) => peerAddress !== undefined && peerAddressOf(url) === peerAddress);
  return byAddress[0] ?? members.find(({ name }) => name === hostname);
}

/** Takes a controller that is gone for good out of etcd. A node has no shell: an operator does it, who has a kubeconfig. */
export const leaveByHand = (member: string): string =>
  `kubectl patch etcdmember ${member} --type merge -p '{"spec":{"leave":true}}'`;

/** Without brackets; empty where it is no URL. */
export const peerAddressOf = (url: string): string =>
  URL.canParse(url) ? new URL(url).hostname.replaceAll(/[[\]]/g, "") : "";
