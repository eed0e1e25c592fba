/** Decides from a node's cluster membership whether it may leave the cluster. */
import { MOVE_NODE_HINT } from "../../k0s/address-wait.ts";
import { etcdQuorumSize } from "../../k0s/cluster/members.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { ClusterMembership } from "./model.ts";

const DESTROY_CLUSTER_HINT = "if you accept losing the cluster, use --destroy-cluster (destroyCluster)";

/** Refuses to leave if that would destroy the cluster or break its quorum, unless `mayDestroyCluster` is set. */
export function checkMayLeaveCluster(
  membership: ClusterMembership,
  mayDestroyCluster: boolean,
): Result<void, AppError> {
  if (mayDestroyCluster) return ok(undefined);
  switch (membership.kind) {
    case "none":
    case "clone":
    case "worker":
    case "gone":
      return ok(undefined);
    case "last":
      return fail(
        "last-controller",
        "this is the only controller: resetting it destroys the cluster and everything that runs in it",
        {
          hint: DESTROY_CLUSTER_HINT,
        },
      );
    case "silent":
      if (membership.hasLostAddress === true) {
        return fail("quorum", `this node cannot leave etcd: ${membership.reason}`, {
          hint: `restore that address, or ${MOVE_NODE_HINT}; the node then works again without a reset, and can also leave`,
        });
      }
      return fail("quorum", `this node cannot leave etcd because etcd is not responding: ${membership.reason}`, {
        hint: `start the other controllers, or k0s on this node, and try again; if they are permanently lost, \`cctl cluster recover NODE\` keeps the cluster; ${DESTROY_CLUSTER_HINT}`,
      });
    case "member": {
      const alive = membership.others.filter(({ isReachable }) => isReachable).length;
      const needed = etcdQuorumSize(membership.others.length);
      if (alive >= needed) return ok(undefined);
      const unreachable = membership.others.filter(({ isReachable }) => !isReachable).map(({ name }) => name);
      return fail(
        "quorum",
        `etcd would lose quorum without this node: ${alive} of the ${membership.others.length} remaining members respond, but quorum needs ${needed}; unreachable: ${unreachable.join(", ")}`,
        { hint: `start the unreachable controllers and try again; ${DESTROY_CLUSTER_HINT}` },
      );
    }
    default:
      return membership satisfies never;
  }
}
