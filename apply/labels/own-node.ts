/** Compares this machine's Kubernetes Node with its document, and changes what its own credentials allow. */
import { z } from "zod";
import type { Document } from "../../config/document.ts";
import {
  desiredLabelsAndTaints,
  type LabelledNode,
  type LabelOrTaintChange,
  type LabelsAndTaints,
} from "../../k0s/labels/model.ts";
import {
  findNodeDifferences,
  isDocumentRecordedOnNode,
  planOwnNodeUpdate,
  recordedLabelsOf,
} from "../../k0s/labels/plan.ts";
import { readLabelledNode, updateLabelledNode } from "../../k0s/labels/update.ts";
import { ADMIN_KUBECONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { isSqliteError } from "../../state/sqlite.ts";

type MetaStore = Pick<NodeStateStore, "meta">;

export interface OwnNodeDependencies {
  readonly host: Host;
  readonly state: MetaStore;
}

export interface OwnNode {
  readonly name: string;
  readonly isWorker: boolean;
  readonly desired: LabelsAndTaints;
}

/** Returns undefined for a machine that runs no kubelet. */
export const findOwnNode = (document: Document, hostname: string): OwnNode | undefined =>
  document.role === undefined || document.role === "controller"
    ? undefined
    : { name: hostname.toLowerCase(), isWorker: document.role === "worker", desired: desiredLabelsAndTaints(document) };

const historySchema = z.object({
  /** What earlier documents set. A kubelet registers with these values until k0s restarts. */
  labels: z.array(z.string()).readonly(),
  taints: z.array(z.string()).readonly(),
  /** True from a change or a detected difference until the Node is seen to match. */
  isBehind: z.boolean(),
});
type LabelHistory = z.output<typeof historySchema>;

const EMPTY_HISTORY: LabelHistory = { labels: [], taints: [], isBehind: false };
const MAX_HISTORY_ENTRIES = 500;

export const readLabelHistory = ({ meta }: MetaStore): LabelHistory =>
  historySchema.safeParse(parseJson(meta.get("node-labels") ?? "")).data ?? EMPTY_HISTORY;

/** Marks a first boot by this release, after which even a Node that already exists gets the document's values. */
export const startLabelHistory = ({ meta }: MetaStore): void => meta.set("node-labels", JSON.stringify(EMPTY_HISTORY));

/** Returns the history as it is once the document with these values has been replaced. */
export function extendLabelHistory(state: MetaStore, replaced: LabelsAndTaints): LabelHistory {
  const history = readLabelHistory(state);
  const extend = (kind: keyof LabelsAndTaints): readonly string[] =>
    [...new Set([...replaced[kind], ...history[kind]])].slice(0, MAX_HISTORY_ENTRIES);
  return { labels: extend("labels"), taints: extend("taints"), isBehind: true };
}

/** Call this in the transaction that records a document with other labels or taints. */
export const recordReplacedLabels = (state: MetaStore, replaced: LabelsAndTaints): void =>
  state.meta.set("node-labels", JSON.stringify(extendLabelHistory(state, replaced)));

/** If the disk is full, the write is skipped, and the watch repeats it. */
function recordIsBehind(state: MetaStore, isBehind: boolean): void {
  const text = JSON.stringify({ ...readLabelHistory(state), isBehind });
  try {
    if (state.meta.get("node-labels") !== text) state.meta.set("node-labels", text);
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
  }
}

export async function readOwnNodeDifferences(
  { host, state }: OwnNodeDependencies,
  { name, desired }: OwnNode,
  former: LabelsAndTaints = readLabelHistory(state),
): Promise<Result<readonly LabelOrTaintChange[], AppError>> {
  const node = await readLabelledNode(host, { name, kubeconfig: KUBELET_KUBECONFIG_PATH });
  return node.ok ? ok(findNodeDifferences(node.value, desired, former)) : node;
}

/**
 * Updates the Node and returns the changes made. With `keepsDrift`, it only finishes what an apply or a first boot
 * asked for, and leaves later changes by others as they are.
 */
export async function updateOwnNode(
  { host, state }: OwnNodeDependencies,
  { name, isWorker, desired }: OwnNode,
  { keepsDrift = false }: { readonly keepsDrift?: boolean } = {},
): Promise<Result<readonly LabelOrTaintChange[], AppError>> {
  const former = readLabelHistory(state);
  const writer = isWorker ? "kubelet" : "controller";
  let differenceCount = 0;
  const plan = (node: LabelledNode) => {
    differenceCount = findNodeDifferences(node, desired, former).length;
    // An older release could not change labels, so operators used kubectl. An upgrade must not undo that.
    const isFromOlderRelease = recordedLabelsOf(node) === undefined && state.meta.get("node-labels") === undefined;
    if (keepsDrift && isFromOlderRelease) return planOwnNodeUpdate(node, desired, former, "recorder");
    if (keepsDrift && isDocumentRecordedOnNode(node, desired, writer)) return { changes: [] };
    return planOwnNodeUpdate(node, desired, former, writer);
  };
  const kubeconfig = isWorker ? KUBELET_KUBECONFIG_PATH : ADMIN_KUBECONFIG_PATH;
  const changed = await updateLabelledNode(host, { name, kubeconfig }, plan);
  if (changed.ok) recordIsBehind(state, changed.value.length < differenceCount);
  return changed;
}
