/** Inspects the state of the CNI handover on this node, and plans the handover. */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { readControlPlaneMembers } from "../../k0s/cluster/query.ts";
import type { ControlPlaneMembers } from "../../k0s/cluster/model.ts";
import { readClusterObject } from "../../k0s/objects/query.ts";
import type { AppliedConfigBaseline, CompletedCniHandover } from "../../state/model.ts";
import { canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import { hostnameAndEtcdAddressOf } from "../cluster-content.ts";
import type { ApplyDependencies } from "../service/model.ts";
import {
  evaluateArgoApplication,
  handedOverStackDirectory,
  handoverConditionForMode,
  manifestStackDirectory,
  type CniHandoverConditionState,
  type CniHandoverSettings,
  cniHandoverSettingsOf,
} from "./model.ts";

export type CniHandoverDependencies = Pick<ApplyDependencies, "host" | "state" | "version" | "parse" | "timeoutMs">;

/** A cluster that is still starting may respond slowly. Nothing else blocks on this query. */
const QUERY_TIMEOUT_MS = 20_000;

/** The node's baseline, its parsed document and the document's handover settings. */
export interface BaselineWithCniHandover {
  readonly baseline: AppliedConfigBaseline;
  readonly document: Document;
  readonly settings: CniHandoverSettings | undefined;
}

export function readBaselineWithCniHandover({
  state,
  parse,
}: Pick<CniHandoverDependencies, "state" | "parse">): BaselineWithCniHandover | undefined {
  const baseline = state.baseline.get();
  const document = baseline && parse(baseline.document.text, NOW_MS_FOR_APPLIED_DOCUMENT).document;
  return baseline === undefined || document === undefined
    ? undefined
    : { baseline, document, settings: cniHandoverSettingsOf(document) };
}

/**
 * Evaluates and stores the handover condition. Only automatic mode queries the cluster. Returns undefined if this node
 * has nothing to hand over.
 */
export async function refreshCniHandoverCondition(
  dependencies: CniHandoverDependencies,
): Promise<CniHandoverConditionState | undefined> {
  const { host, state } = dependencies;
  const node = readBaselineWithCniHandover(dependencies);
  if (node?.settings === undefined || state.handover.done() !== undefined) return state.handover.condition();
  const condition = await readCondition(host, node, node.settings);
  const before = state.handover.condition();
  // A handover or another apply may have happened while the cluster was being queried.
  if (state.handover.done() !== undefined) return before;
  // A failed query says nothing new about the Application, so a True condition stays.
  if (condition.reason === "NoAnswer" && before?.status === "True") return before;
  const atMs = host.clock.nowMs();
  state.handover.set({ ...condition, atMs });
  if (before?.status !== condition.status || condition.reason === "WillNeverSync") {
    const severity = condition.reason === "WillNeverSync" ? "warning" : "info";
    if (before?.message !== condition.message) {
      state.events.add({ atMs, kind: "handover", severity, message: condition.message });
    }
  }
  return condition;
}

/**
 * Returns true if an automatic handover has failed. It is not retried automatically, because each attempt stops k0s.
 */
export const hasAutomaticHandoverFailed = (dependencies: CniHandoverDependencies): boolean =>
  dependencies.state.handover.condition()?.reason === "Failed" &&
  readBaselineWithCniHandover(dependencies)?.settings?.mode === "automatic";

async function readCondition(
  host: Host,
  { baseline, document }: BaselineWithCniHandover,
  settings: CniHandoverSettings,
): Promise<CniHandoverConditionState> {
  if (settings.mode !== "automatic") return handoverConditionForMode(settings.mode);
  const condition = evaluateArgoApplication(
    settings.application,
    await readClusterObject(host, settings.application, QUERY_TIMEOUT_MS),
  );
  if (condition.status !== "True" || !canHaveMultipleControllers(document)) return condition;
  const controlPlaneResult = await readControlPlaneMembers(host, hostnameAndEtcdAddressOf(baseline));
  if (!controlPlaneResult.ok) return { status: "False", reason: "NoAnswer", message: controlPlaneResult.error.message };
  const { members } = controlPlaneResult.value;
  if (members.length < 2) return condition;
  // The operator's store may give these host names to the nodes of another site.
  const command = `\`cctl handover CONTROLLER…\` with the addresses of ${members.join(", ")}`;
  return {
    ...condition,
    message: `${condition.message}: run ${command} to hand the CNI over, one controller at a time`,
  };
}

export interface CniHandoverPlan {
  /** The ID of the document that the node ran when the plan was made. */
  readonly document: number;
  readonly stack: string;
  readonly from: string;
  readonly to: string;
  /** The cluster's controllers. Set only if the cluster can have more than one. */
  readonly controlPlane?: ControlPlaneMembers;
}

export type CniHandoverPlanResult =
  | { readonly kind: "planned"; readonly plan: CniHandoverPlan }
  | { readonly kind: "done"; readonly done: CompletedCniHandover; readonly controlPlane?: ControlPlaneMembers }
  | { readonly kind: "refused"; readonly status: 409 | 503; readonly reason: ErrorCode; readonly error: string };

const refused = (status: 409 | 503, reason: ErrorCode, error: string): CniHandoverPlanResult => ({
  kind: "refused",
  status,
  reason,
  error,
});

/**
 * Plans a handover or explains why it is refused, without changing anything. `knownCondition` is a condition that the
 * caller has just read, which saves a query.
 */
export async function planCniHandover(
  dependencies: CniHandoverDependencies,
  knownCondition?: CniHandoverConditionState,
): Promise<CniHandoverPlanResult> {
  const { host, state } = dependencies;
  const node = readBaselineWithCniHandover(dependencies);
  if (node === undefined) return refused(409, "not-in-service", "this node is not part of a cluster yet");
  const controlPlaneResult = canHaveMultipleControllers(node.document)
    ? await readControlPlaneMembers(host, hostnameAndEtcdAddressOf(node.baseline))
    : undefined;
  const controlPlane = controlPlaneResult?.ok === true ? { controlPlane: controlPlaneResult.value } : {};
  const done = state.handover.done();
  if (done !== undefined) return { kind: "done", done, ...controlPlane };
  const { settings } = node;
  if (settings === undefined) {
    return refused(
      409,
      "no-handover",
      "this node's document has no network.handover, so there is nothing to hand over",
    );
  }
  if (settings.mode === "disabled") {
    return refused(
      409,
      "handover-disabled",
      "network.handover.mode is disabled; first apply a document that sets it to manual or automatic",
    );
  }
  if (controlPlaneResult?.ok === false) {
    return refused(
      503,
      controlPlaneResult.error.code,
      `failed to list the controllers, which must hand over one at a time: ${controlPlaneResult.error.message}; retry when k0s responds`,
    );
  }
  if (settings.mode === "automatic") {
    const { status, message } = knownCondition ?? (await readCondition(host, node, settings));
    if (status !== "True") {
      return refused(409, "not-synced", `${message}; to hand over anyway, set network.handover.mode to manual`);
    }
  }
  const [from, to] = [manifestStackDirectory(settings.stack), handedOverStackDirectory(settings.stack)];
  const location = await readStackDirectoryMoveState(host, from, to);
  if (!location.ok) return refused(503, location.error.code, location.error.message);
  if (location.value === "both") {
    const error = `cannot move the files of stack ${settings.stack} to ${to}: the path already exists; move it away`;
    return refused(409, "kept-before", error);
  }
  const plan = { document: node.baseline.document.id, stack: settings.stack, from, to, ...controlPlane };
  return { kind: "planned", plan };
}

/**
 * Where a stack's directory exists: "in" k0s's manifests directory, moved "out" of it, in both places or in neither.
 */
export type StackDirectoryMoveState = "in" | "out" | "both" | "neither";

export async function readStackDirectoryMoveState(
  host: Host,
  from: string,
  to: string,
): Promise<Result<StackDirectoryMoveState, AppError>> {
  const inside = await host.files.stat(from);
  if (!inside.ok) return inside;
  const outside = await host.files.stat(to);
  if (!outside.ok) return outside;
  if (inside.value !== null) return ok(outside.value === null ? "in" : "both");
  return ok(outside.value === null ? "neither" : "out");
}
