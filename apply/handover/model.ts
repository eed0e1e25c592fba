/**
 * Pure logic for handing the bootstrap CNI over to GitOps (docs/adr/0406-handover.md): the document's settings and the
 * resulting condition.
 */
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { isMap } from "../../k0s/merge.ts";
import type { KubectlGetResult, KubernetesObjectRef } from "../../k0s/objects/parse.ts";
import { K0S_DATA_DIR, K0S_MANIFESTS_DIR } from "../../k0s/paths.ts";
import type { CniHandoverCondition } from "../../api/records.ts";

export type CniHandoverConditionState = Pick<CniHandoverCondition, "status" | "reason" | "message">;

/** The handover settings from a document's `network.handover`. */
export type CniHandoverSettings =
  | { readonly mode: "disabled" }
  | { readonly mode: "manual"; readonly stack: string }
  | { readonly mode: "automatic"; readonly stack: string; readonly application: KubernetesObjectRef };

export function cniHandoverSettingsOf({ network: { handover } }: Document): CniHandoverSettings | undefined {
  if (handover === undefined) return undefined;
  const { mode, stack, application } = handover;
  // Validation has already refused a document that lacks a stack or application required by its mode.
  if (mode === "disabled" || stack === undefined) return { mode: "disabled" };
  if (mode === "manual" || application === undefined) return { mode: "manual", stack };
  return { mode, stack, application: { resource: "applications.argoproj.io", ...application } };
}

/** Returns the directory from which k0s reads a stack's manifests. */
export const manifestStackDirectory = (stack: string): string => `${K0S_MANIFESTS_DIR}/${stack}`;
/**
 * Returns the directory where a stack is kept after its handover. It is on the same filesystem as k0s's manifests, so
 * one atomic rename moves the stack.
 */
export const handedOverStackDirectory = (stack: string): string => `${K0S_DATA_DIR}/handed-over/${stack}`;

export const handoverConditionForMode = (mode: "disabled" | "manual"): CniHandoverConditionState =>
  mode === "disabled"
    ? { status: "False", reason: "Disabled", message: "network.handover.mode is disabled" }
    : {
        status: "False",
        reason: "Manual",
        message: "network.handover.mode is manual: run `cctl handover NODE` to hand the CNI over",
      };

const textAt = (value: unknown, ...path: readonly string[]): string => {
  const found = getValueAtPath(value, path);
  return typeof found === "string" ? found.slice(0, MAX_STATUS_LENGTH) : "";
};
/** Argo CD's status values are single words, so longer values are truncated. */
const MAX_STATUS_LENGTH = 60;

/**
 * Derives the handover condition from the Argo CD Application. A missing Argo CD or Application is not an error,
 * because every cluster starts that way.
 */
export function evaluateArgoApplication(
  { namespace, name }: KubernetesObjectRef,
  found: KubectlGetResult,
): CniHandoverConditionState {
  const label = `Application ${namespace}/${name}`;
  const notReady = (reason: CniHandoverConditionState["reason"], message: string): CniHandoverConditionState => ({
    status: "False",
    reason,
    message,
  });
  switch (found.is) {
    case "no-such-kind":
      return notReady("WaitingForArgoCD", "Argo CD is not installed in this cluster yet");
    case "absent":
      return notReady("WaitingForArgoCD", `${label} does not exist yet`);
    case "unknown":
      return notReady("NoAnswer", `failed to read the status of ${label}: ${found.why}`);
    case "there":
      break;
    default:
      return found satisfies never;
  }
  const { object } = found;
  if (getValueAtPath(object, ["metadata", "deletionTimestamp"]) !== undefined) {
    return notReady("NotSynced", `${label} is being deleted`);
  }
  const sync = textAt(object, "status", "sync", "status") || "not yet evaluated by Argo CD";
  const health = textAt(object, "status", "health", "status") || "unknown";
  if (sync !== "Synced") {
    if (hasAutomatedSync(object) || isSyncing(object)) return notReady("NotSynced", `${label} is ${sync}`);
    const hint = `set its spec.syncPolicy.automated, or sync it manually (argocd app sync ${name})`;
    return notReady("WillNeverSync", `${label} is ${sync} and will not sync, because automated sync is off: ${hint}`);
  }
  if (health !== "Healthy") return notReady("NotHealthy", `${label} is Synced, but its health is ${health}`);
  return { status: "True", reason: "Synced", message: `${label} is Synced and Healthy` };
}

/** `automated: {}` enables automated sync. Newer Argo CD releases can turn it off with `enabled: false`. */
function hasAutomatedSync(application: unknown): boolean {
  const automated = getValueAtPath(application, ["spec", "syncPolicy", "automated"]);
  return isMap(automated) && automated["enabled"] !== false;
}

/** Returns true while a sync operation, such as a manual one, is in progress. */
const isSyncing = (application: unknown): boolean =>
  isMap(getValueAtPath(application, ["operation"])) ||
  textAt(application, "status", "operationState", "phase") === "Running";
