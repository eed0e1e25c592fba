/**
 * The types of the engine that changes several nodes. A command takes a snapshot, plans a list of phases from it without
 * side effects, and has `executePhases` run them.
 */
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { ApplyAnswer, NodeAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Operation } from "../../api/records.ts";
import type { NodeClient } from "../client/client.ts";
import type { InheritedSettings } from "../../config/inherited.ts";

/** How long a rolling change may take before every node rolls it back. */
export const DEFAULT_ROLLOUT_TIME_LIMIT = "30m";

/** A fact, or the reason why it is unknown. An unknown fact must never be read as an empty one. */
export type Known<T> = Result<T, AppError>;

/** A node that a run may change. One without a client and a status is dead, or is not part of a cluster. */
export interface RunNode {
  /** The node's name in progress lines and in the record of changes. It is unique within a run. */
  readonly label: string;
  readonly client?: NodeClient;
  readonly status?: NodeAnswer;
}

/** A node that responds. */
export interface LiveNode extends RunNode {
  readonly client: NodeClient;
  readonly status: NodeAnswer;
}

export interface NodeSnapshot extends LiveNode {
  /** The document that the node has, if it has one with a role. */
  readonly current?: {
    readonly text: string;
    readonly document: Document;
    readonly etag: string;
    readonly inherited?: InheritedSettings;
  };
  /** The change that awaits confirmation on this node. */
  readonly pending?: Operation;
  /** The operation that is under way on this node. */
  readonly running?: Operation;
}

/** A machine that etcd or Kubernetes knows. */
export interface ClusterMember {
  /** The name is in lower case, as Kubernetes has it. */
  readonly name: string;
  readonly isController: boolean;
  /** The member's Kubernetes Node. Absent for a controller without a kubelet. */
  readonly node?: UpgradeClusterAnswer["nodes"][number] | undefined;
}

/** One stage of a plan, as plain data. Its `kind` selects the executor. */
export interface Phase {
  readonly kind: string;
  /** The phase's lines in the plan. */
  readonly steps: readonly string[];
  /** The nodes that the phase may change. */
  readonly nodes: readonly RunNode[];
  /**
   * The controllers whose k0s the phase stops or restarts. Before the turn of each, the engine checks that etcd can spare
   * it. A phase that stops controllers without that check must say why: the node's route makes a check of its own, or
   * the operator has given up the quorum.
   */
  readonly stops: readonly LiveNode[] | "checked-by-node" | "quorum-waived";
  /** True if the phase adds a member to etcd, which is safe only while all members are up. */
  readonly addsController?: boolean;
  /** True if the phase removes or revives a controller that is down. */
  readonly repairsControlPlane?: boolean;
}

/** Returns true for a node in service whose role runs a control plane, including `single`. */
export const runsControlPlane = <N extends RunNode>(node: N): node is N & LiveNode =>
  node.client !== undefined && node.status?.bootstrapped === true && node.status.role !== "worker";

export const restartsController = ({ plan }: { readonly plan: ApplyAnswer }): boolean =>
  plan.restarted.includes("k0scontroller");

export const formatLabels = (nodes: readonly Pick<RunNode, "label">[]): string =>
  nodes.map(({ label }) => label).join(", ");

export function listMembers({ controlPlane, nodes }: UpgradeClusterAnswer): readonly ClusterMember[] {
  const controllers = new Set(controlPlane.members.map((name) => name.toLowerCase()));
  const nodesByName = new Map(nodes.map((node) => [node.name, node]));
  return [...new Set([...controllers, ...nodesByName.keys()])].map((name) => ({
    name,
    isController: controllers.has(name),
    node: nodesByName.get(name),
  }));
}
