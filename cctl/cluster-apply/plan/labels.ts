/** Plans the changes to the labels and taints of Kubernetes Nodes that no document change makes by itself. */
import { formatKubernetesNodeChanges } from "../../output/plan.ts";
import { formatLabels } from "../../engine/model.ts";
import type { ApplyPhase, ClusterSnapshot, PlannedMachine } from "../model.ts";

/** Returns true if the machine already has its document, and only its Node differs. */
export const changesOnlyNode = ({ answer }: Pick<PlannedMachine, "answer">): boolean =>
  answer?.kubernetesNode !== undefined && answer.fields.length === 0;

export const restoresOwnNode = (one: PlannedMachine): boolean =>
  one.action === "change" &&
  changesOnlyNode(one) &&
  one.answer?.kubernetesNode?.changes.some(({ needsController }) => !needsController) === true;

/** This phase comes last, because a taint must not evict pods for a document that may still roll back. */
export function updateKubernetesNodes({ machines }: ClusterSnapshot): ApplyPhase {
  const restoring = machines.filter(restoresOwnNode);
  const tainted = machines.filter(({ taints }) => taints !== undefined);
  const groups = Map.groupBy(tainted, ({ taints = [] }) => formatKubernetesNodeChanges(taints));
  const steps = [
    ...(restoring.length === 0 ? [] : [`restore the labels and taints of ${formatLabels(restoring)}`]),
    ...[...groups].map(([changes, group]) => `through a controller, on ${formatLabels(group)}: ${changes}`),
  ];
  return { kind: "update-nodes", nodes: [...new Set([...restoring, ...tainted])], steps, stops: [] };
}
