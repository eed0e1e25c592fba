/** Formats the health of etcd for the status and for events. */
import { formatClusterFileRemovalHint } from "../../config/cluster/removal-hint.ts";
import type { EtcdAnswer } from "../etcd.ts";

/** The health check that fails when etcd has lost its quorum, which makes the node unhealthy. */
export const ETCD_QUORUM_CHECK_NAME = "etcd quorum";
/** The health check that fails when controllers run separate clusters, which also makes the node unhealthy. */
export const CLUSTER_SPLIT_CHECK_NAME = "split cluster";

const LOST_QUORUM_HINT =
  "start the other controllers; if they are permanently lost, make this node the whole cluster with `cctl cluster recover NODE`";

/** Describes how many members are up and how many more may fail. */
export function describeEtcdQuorum({ members, quorum, quorumMargin }: EtcdAnswer): string {
  const count = `${quorum + quorumMargin} of ${members.length} members up`;
  if (quorumMargin < 0) return `${count}, quorum lost (needs ${quorum})`;
  if (members.length === 1) return count;
  return `${count}, ${quorumMargin === 0 ? "one more failure loses quorum" : `${quorumMargin} more may fail`}`;
}

/** Describes a member that is down, with the next step. */
export function describeDownEtcdMember(
  { name, address, downSince }: EtcdAnswer["members"][number],
  etcd: EtcdAnswer,
): string {
  // Without a quorum etcd can't remove a member.
  const replace = `replace it (\`cctl cluster replace\`); ${formatClusterFileRemovalHint(name)}`;
  const advice = etcd.quorumMargin < 0 ? LOST_QUORUM_HINT : `start it, or if it is permanently lost, ${replace}`;
  return `${name} (${address}) has not responded since ${downSince ?? ""}; ${describeEtcdQuorum(etcd)}; ${advice}`;
}
