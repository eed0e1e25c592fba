/** Checks that the listed nodes are exactly the controllers of one cluster. */
import type { ControlPlaneAnswer, NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { checkSameClusterId } from "../nodes/identity.ts";

export const TWO_CONTROLLERS_NOTE =
  "with two controllers, etcd needs both for quorum: the Kubernetes API is down during each restart";

export interface ControllerWithStatus {
  /** The node's display label. */
  readonly label: string;
  readonly hostname: string;
  /** Absent if k0s on this node does not respond. */
  readonly controlPlane?: ControlPlaneAnswer;
}

/**
 * Checks, before any dry run, that all nodes are controllers of the same cluster. `cluster` is the cluster name in the
 * document file, if it has one.
 */
export function checkControllersOfOneCluster(
  nodes: readonly {
    readonly label: string;
    readonly status: Pick<NodeAnswer, "role" | "cluster" | "clusterID" | "hostname">;
  }[],
  cluster: string | undefined,
): Result<void, AppError> {
  const [first] = nodes;
  for (const { label, status: node } of nodes) {
    if (node.role !== "controller" && node.role !== "controller+worker") {
      const roleText = node.role === undefined ? "not in service yet" : `a ${node.role}`;
      return fail(
        "not-a-controller",
        `${label} is ${roleText}; this command works only on the controllers of one cluster`,
      );
    }
    if (node.cluster !== first?.status.cluster) {
      return fail(
        "other-cluster",
        `${label} belongs to cluster ${node.cluster ?? "?"}, but ${first?.label} belongs to cluster ${first?.status.cluster ?? "?"}`,
      );
    }
  }
  if (cluster !== undefined && first !== undefined && cluster !== first.status.cluster) {
    return fail(
      "other-cluster",
      `the document is for cluster ${cluster}, but the nodes belong to cluster ${first.status.cluster ?? "?"}`,
    );
  }
  return checkSameClusterId(nodes.map(({ label, status }) => ({ label, node: status })));
}

/**
 * Checks that the nodes are exactly the cluster's controllers. A controller that was left out would revert the change
 * as soon as it became the leader.
 */
export function checkAllControllersListed(nodes: readonly ControllerWithStatus[]): Result<void, AppError> {
  // A node whose k0s is down is identified by its host name, which is its etcd member name unless a patch overrides
  // that.
  const memberNames = nodes.map(({ hostname, controlPlane }) => controlPlane?.self ?? hostname);
  const known = nodes.flatMap(({ controlPlane }) => (controlPlane === undefined ? [] : [controlPlane.members]));
  const [members] = known;
  if (members === undefined) {
    return fail("no-answer", "failed to list the controllers: k0s is not responding on any of the nodes", {
      hint: "check cctl status and cctl logs for the cause",
    });
  }
  if (known.some((other) => other.join() !== members.join())) {
    return fail(
      "other-cluster",
      "the nodes report different sets of controllers, so they belong to different clusters",
      {
        details: nodes.map(
          ({ label, controlPlane }) => `${label}: ${controlPlane?.members.join(", ") ?? "no response"}`,
        ),
      },
    );
  }
  const duplicateIndex = memberNames.findIndex((name, at) => memberNames.indexOf(name) < at);
  const first = nodes[memberNames.indexOf(memberNames[duplicateIndex] ?? "")];
  if (duplicateIndex !== -1 && first !== undefined) {
    return fail(
      "usage",
      `${first.label} and ${nodes[duplicateIndex]?.label ?? "?"} are the same controller, ${memberNames[duplicateIndex] ?? "?"}`,
      {
        hint: "list each controller only once",
      },
    );
  }
  const nonMember = nodes.find((_, at) => !members.includes(memberNames[at] ?? ""));
  if (nonMember !== undefined) {
    return fail("other-cluster", `${nonMember.label} is not one of the cluster's controllers (${members.join(", ")})`);
  }
  const missing = members.filter((member) => !memberNames.includes(member));
  if (missing.length > 0) {
    return fail(
      "not-all",
      `all controllers of the cluster must be listed, but ${missing.join(", ")} ${missing.length === 1 ? "is" : "are"} missing`,
      {
        hint: "list every controller, because one that is left out reverts the change when it becomes the leader; first remove a permanently lost one with `cctl cluster apply -f FILE --remove NAME` or `--replace NAME`",
      },
    );
  }
  return ok(undefined);
}

export const findLeaderName = (nodes: readonly ControllerWithStatus[]): string | undefined =>
  nodes.find(({ controlPlane }) => controlPlane?.leader !== undefined)?.controlPlane?.leader;
