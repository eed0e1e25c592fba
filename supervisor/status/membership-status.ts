/** Describes a node that has lost its cluster membership. */
import type { HealthProblem } from "../../api/checks/model.ts";
import type { NodeMembershipStatus } from "../../k0s/membership/parse.ts";

/**
 * A loss of cluster membership that two consecutive checks have confirmed. The object is empty while the node is a
 * member.
 */
export interface ClusterMembershipLoss {
  readonly is?: Exclude<NodeMembershipStatus, "known">;
  readonly sinceMs?: number;
  /** A hint on how to rejoin the cluster. */
  readonly cure?: string;
}

export const MEMBERSHIP_LOSS_MESSAGES: Readonly<Record<Exclude<NodeMembershipStatus, "known">, string>> = {
  deleted: "this node is no longer in the cluster: its Node object was deleted",
  refused: "the cluster rejects this node: the kubelet certificate has expired or is no longer trusted",
  foreign: "the API server's certificate does not belong to the cluster that this node joined",
};

export const findMembershipProblems = ({ is, sinceMs = 0, cure }: ClusterMembershipLoss): readonly HealthProblem[] =>
  is === undefined
    ? []
    : [
        {
          code: "membership-lost",
          cause: `${MEMBERSHIP_LOSS_MESSAGES[is]} (since ${new Date(sinceMs).toISOString()})`,
          fix: cure,
        },
      ];
