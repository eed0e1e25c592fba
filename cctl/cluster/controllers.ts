/** Checks that the listed nodes are exactly the controllers of one cluster, and determines their restart order. */
import type { ControlPlaneAnswer, NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";

export interface ListedController {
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
export function checkControllerRoles(
  nodes: readonly { readonly label: string; readonly node: Pick<NodeAnswer, "role" | "cluster" | "hostname"> }[],
  cluster: string | undefined,
): Result<void, AppError> {
  const [first] = nodes;
  for (const { label, node } of nodes) {
    if (node.role !== "controller" && node.role !== "controller+worker") {
      const roleText = node.role === undefined ? "not in service yet" : `a ${node.role}`;
      return fail(
        "not-a-controller",
        `${label} is ${roleText}; only controllers of one cluster are applied to together`,
      );
    }
    if (node.cluster !== first?.node.cluster) {
      return fail(
        "other-cluster",
        `${label} is of cluster ${node.cluster ?? "?"}, ${first?.label} of ${first?.node.cluster ?? "?"}`,
      );
    }
  }
  if (cluster !== undefined && first !== undefined && cluster !== first.node.cluster) {
    return fail("other-cluster", `the file is of cluster ${cluster}, the nodes are of ${first.node.cluster ?? "?"}`);
  }
  return ok(undefined);
}

/**
 * Checks that the nodes are exactly the cluster's controllers. A controller that was left out would revert the change
 * as soon as it became the leader.
 */
export function checkAllControllersListed(nodes: readonly ListedController[]): Result<void, AppError> {
  // A node whose k0s is down is identified by its host name, which is its etcd member name unless a patch overrides
  // that.
  const memberNames = nodes.map(({ hostname, controlPlane }) => controlPlane?.self ?? hostname);
  const known = nodes.flatMap(({ controlPlane }) => (controlPlane === undefined ? [] : [controlPlane.members]));
  const [members] = known;
  if (members === undefined) {
    return fail("no-answer", "none of the nodes can say who the controllers are: k0s does not answer", {
      hint: "cctl status and cctl logs say why",
    });
  }
  if (known.some((other) => other.join() !== members.join())) {
    return fail("other-cluster", "the nodes do not name the same controllers: they are of different clusters", {
      details: nodes.map(({ label, controlPlane }) => `${label}: ${controlPlane?.members.join(", ") ?? "no answer"}`),
    });
  }
  const duplicateIndex = memberNames.findIndex((name, at) => memberNames.indexOf(name) < at);
  const first = nodes[memberNames.indexOf(memberNames[duplicateIndex] ?? "")];
  if (duplicateIndex !== -1 && first !== undefined) {
    return fail(
      "usage",
      `${first.label} and ${nodes[duplicateIndex]?.label ?? "?"} are the same controller, ${memberNames[duplicateIndex] ?? "?"}`,
      {
        hint: "name each of them once",
      },
    );
  }
  const nonMember = nodes.find((_, at) => !members.includes(memberNames[at] ?? ""));
  if (nonMember !== undefined) {
    return fail("other-cluster", `${nonMember.label} is none of the controllers ${members.join(", ")}`);
  }
  const missing = members.filter((member) => !memberNames.includes(member));
  if (missing.length > 0) {
    return fail(
      "not-all",
      `${missing.join(", ")} of this cluster's controllers ${missing.length === 1 ? "is" : "are"} not named`,
      {
        hint: "name all of them: what one is not given is undone when it leads; one that is gone for good must leave etcd first",
      },
    );
  }
  return ok(undefined);
}

export const findLeaderName = (nodes: readonly ListedController[]): string | undefined =>
  nodes.find(({ controlPlane }) => controlPlane?.leader !== undefined)?.controlPlane?.leader;

/** Compares in lower case, because Kubernetes names are always lower case. */
export const isLeaderHostname = (hostname: string, leader: string | undefined): boolean =>
  hostname.toLowerCase() === leader;

/** Keeps the given order but moves the leader to the end, so that the next leader already has the new content. */
export function orderLeaderLast<T extends { readonly hostname: string }>(
  nodes: readonly T[],
  leader: string | undefined,
): readonly T[] {
  return [
    ...nodes.filter(({ hostname }) => !isLeaderHostname(hostname, leader)),
    ...nodes.filter(({ hostname }) => isLeaderHostname(hostname, leader)),
  ];
}
