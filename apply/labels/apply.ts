/** The part of an apply that concerns labels and taints: the k0s unit's arguments and the Kubernetes Node. */
import type { Document } from "../../config/document.ts";
import { k0sInstallArgv } from "../../k0s/argv.ts";
import { desiredLabelsAndTaints, parseLabel, parseTaint } from "../../k0s/labels/model.ts";
import { findNodeDifferences } from "../../k0s/labels/plan.ts";
import { unitCommandFromInstallArgv, withLabelsAndTaintsOf } from "../../k0s/unit.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import type { FileEdit } from "../file-edit.ts";
import type { ApplyPlan } from "../plan.ts";
import { editK0sUnit } from "../unit-edit.ts";
import {
  extendLabelHistory,
  findOwnNode,
  type OwnNode,
  type OwnNodeDependencies,
  readOwnNodeDifferences,
  readLabelHistory,
  recordReplacedLabels,
  updateOwnNode,
} from "./own-node.ts";
import { describeKubernetesNodePlan, toKubernetesNodePlan } from "./report.ts";

/** The same apply may have restarted the API server or the kubelet. */
const UPDATE_TIMEOUT_MS = 30_000;
const RETRY_MS = 2_000;

interface DocumentChange {
  readonly running: Document;
  readonly proposal: Document;
}

const changesLabelsOrTaints = ({ running, proposal }: DocumentChange): boolean =>
  !isSameJson(desiredLabelsAndTaints(running), desiredLabelsAndTaints(proposal));

/** Call this in the transaction that records the document. */
export function recordLabelChange(state: OwnNodeDependencies["state"], change: DocumentChange): void {
  if (changesLabelsOrTaints(change)) recordReplacedLabels(state, desiredLabelsAndTaints(change.running));
}

/** Puts changed values into the k0s unit, so that a Node that registers again gets them. */
export async function planK0sUnitEdit(
  host: Host,
  change: DocumentChange,
  earlier: readonly FileEdit[] | undefined,
): Promise<Result<FileEdit | undefined, AppError>> {
  const argv = k0sInstallArgv(change.proposal, {});
  if (argv === null || !changesLabelsOrTaints(change)) return ok(undefined);
  const wanted = unitCommandFromInstallArgv(argv);
  const edit = await editK0sUnit(host, change.running, (command) => withLabelsAndTaintsOf(command, wanted), earlier);
  // Without a unit nothing registers, and the status already reports it as missing.
  return !edit.ok && edit.error.code === "ENOENT" ? ok(undefined) : edit;
}

/** Adds the changes of the machine's Node. A Node that cannot be read is assumed to match the running document. */
export async function addKubernetesNodeToPlan(
  dependencies: OwnNodeDependencies,
  plan: ApplyPlan,
  change: DocumentChange & { readonly hostname: string },
): Promise<ApplyPlan> {
  const own = findOwnNode(change.proposal, change.hostname);
  if (own === undefined) return plan;
  const before = desiredLabelsAndTaints(change.running);
  const found = await readOwnNodeDifferences(dependencies, own, extendLabelHistory(dependencies.state, before));
  const labels = Object.fromEntries(before.labels.map(parseLabel));
  const assumed = { resourceVersion: "", labels, annotations: {}, taints: before.taints.map(parseTaint) };
  const kubernetesNode = toKubernetesNodePlan(
    own,
    found.ok ? found.value : findNodeDifferences(assumed, own.desired, before),
  );
  const isUnverified = !found.ok && readLabelHistory(dependencies.state).isBehind;
  const updatesNode =
    changesLabelsOrTaints(change) ||
    (isUnverified && plan.diff.result === "unchanged") ||
    kubernetesNode.changes.some(({ needsController }) => !needsController);
  const unread = found.ok || !updatesNode ? [] : [`Node ${own.name} cannot be read: ${found.error.message}`];
  return {
    ...plan,
    ...(updatesNode && { updatesNode }),
    ...(kubernetesNode.changes.length > 0 && { kubernetesNode }),
    consequences: [...plan.consequences, ...describeKubernetesNodePlan(kubernetesNode), ...unread],
  };
}

/** Updates the Node after its document has been recorded, and retries while the Kubernetes API is unavailable. */
export async function updateOwnNodeWithRetry(
  dependencies: OwnNodeDependencies,
  own: OwnNode,
): Promise<Result<void, AppError>> {
  const { clock } = dependencies.host;
  const untilMs = clock.monotonicMs() + UPDATE_TIMEOUT_MS;
  for (;;) {
    const updated = await updateOwnNode(dependencies, own);
    if (updated.ok) return ok(undefined);
    if (updated.error.code === "no-node") {
      return fail("no-node", `the cluster has no Node ${own.name}`, {
        hint: `it registers with the new labels and taints when k0s restarts: cctl restart NODE ${own.isWorker ? "k0sworker" : "k0scontroller"}`,
      });
    }
    if (clock.monotonicMs() >= untilMs) {
      return fail("kubernetes", `the labels and taints of Node ${own.name} were not updated`, {
        cause: updated.error,
        hint: "apply the document again when the Kubernetes API responds",
      });
    }
    await clock.sleep(RETRY_MS);
  }
}
