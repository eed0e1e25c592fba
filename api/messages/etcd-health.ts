/** Formats the health of etcd for the status and for events. */
import type { HealthProblem } from "../checks/model.ts";
import { CHECK_KINDS } from "../checks/table.ts";
import { formatClusterFileRemovalHint } from "../../config/cluster/removal-hint.ts";
import type { EtcdAnswer } from "../etcd.ts";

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
): HealthProblem {
  // Without a quorum etcd can't remove a member.
  const fix =
    etcd.quorumMargin < 0
      ? CHECK_KINDS["etcd-quorum-lost"].fix
      : `${CHECK_KINDS["etcd-member-down"].fix}; ${formatClusterFileRemovalHint(name)}`;
  const cause = `${name} (${address}) has not responded since ${downSince ?? ""}; ${describeEtcdQuorum(etcd)}`;
  return { code: "etcd-member-down", subject: name, cause, fix };
}
