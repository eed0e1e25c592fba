/** Has a controller make the changes to a worker's Node that the worker may not make itself. */
import type { ApplyAnswer, KubernetesNodeChange, KubernetesNodePlan, SetTaintsBody } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { formatTaint } from "../../k0s/labels/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { NodeClient } from "../client/client.ts";

export const listControllerChanges = (plan: Pick<ApplyAnswer, "kubernetesNode">): readonly KubernetesNodeChange[] =>
  plan.kubernetesNode?.changes.filter(({ needsController }) => needsController) ?? [];

/** The taints come from the operator's document. `shown` are the changes in the plan that the operator approves. */
export const buildTaintsRequest = (
  node: string,
  document: Document,
  shown: readonly KubernetesNodeChange[],
): SetTaintsBody => ({
  node,
  taints: document.node.taints.map(formatTaint),
  formerTaints: shown.filter(({ kind, action }) => kind === "taint" && action === "remove").map(({ text }) => text),
});

/** Returns the changes that the controller made or, in a dry run, would make. */
export async function sendTaintsRequest(
  controller: NodeClient,
  body: SetTaintsBody,
  { isDryRun }: { readonly isDryRun: boolean },
): Promise<Result<KubernetesNodePlan, AppError>> {
  const sent = await controller.post(isDryRun ? "/v1/lifecycle/taints?dryRun=true" : "/v1/lifecycle/taints", body);
  return sent.ok ? ok(sent.value.json) : sent;
}
