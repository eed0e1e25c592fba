/** Describes how a Node's labels and taints change or differ, and names the command that finishes the change. */
import type { ConfigReason, KubernetesNodeChange, KubernetesNodePlan } from "../../api/wire.ts";
import { formatLabelOrTaintChange, type LabelOrTaintChange } from "../../k0s/labels/model.ts";
import { needsController } from "../../k0s/labels/plan.ts";
import type { AppError } from "../../lib/core/app-error.ts";

const APPLY_COMMAND = "cctl apply NODE --file FILE";
const CONTROLLER_COMMAND = `${APPLY_COMMAND} --controller CONTROLLER`;

export const formatNodeChanges = (changes: readonly LabelOrTaintChange[]): string =>
  changes.map(formatLabelOrTaintChange).join(", ");

export const toKubernetesNodePlan = (
  { name, isWorker }: { readonly name: string; readonly isWorker: boolean },
  changes: readonly LabelOrTaintChange[],
): KubernetesNodePlan => ({
  name,
  changes: changes.map((change): KubernetesNodeChange => ({
    ...change,
    needsController: isWorker && needsController(change),
  })),
});

/** Lists the consequences for an apply plan. */
export function describeKubernetesNodePlan({ name, changes }: KubernetesNodePlan): readonly string[] {
  const own = changes.filter((change) => !change.needsController);
  const others = changes.filter((change) => change.needsController);
  const evicting = changes.filter(
    ({ kind, action, text }) => kind === "taint" && action === "set" && text.endsWith(":NoExecute"),
  );
  return [
    ...(own.length === 0 ? [] : [`Node ${name}: ${formatNodeChanges(own)}`]),
    ...(others.length === 0
      ? []
      : [
          `Node ${name}, only through a controller (cluster apply, or apply --controller): ${formatNodeChanges(others)}`,
        ]),
    ...evicting.map(({ text }) => `Kubernetes evicts the pods on ${name} that do not tolerate ${text}`),
  ];
}

export function nodeDiffersReason({ name, changes }: KubernetesNodePlan): ConfigReason {
  const command = changes.some((change) => change.needsController) ? CONTROLLER_COMMAND : APPLY_COMMAND;
  return {
    code: "kubernetes-node-changed",
    message: `Node ${name} differs from the document (still to do: ${formatNodeChanges(changes)}); run \`cctl cluster apply\` or \`${command}\``,
  };
}

export const nodeUnverifiedReason = (name: string, { message }: AppError): ConfigReason => ({
  code: "kubernetes-node-changed",
  message: `Node ${name} may lack the document's labels or taints, and cannot be read: ${message}`,
});
