/** The steps that an apply operation reports. */
import { K0S_MANIFESTS_DIR } from "../k0s/paths.ts";
import type { OperationStep } from "../api/records.ts";
import type { ApplyPlan } from "./plan.ts";

export const APPLY_STEPS = {
  check: { id: "apply:check", title: "validate the rendered files" },
  snapshot: { id: "apply:snapshot", title: "save the current files for rollback" },
  write: { id: "apply:write", title: "write the changed files" },
  hold: { id: "apply:hold", title: "wait until every controller has the change" },
  confirm: { id: "apply:confirm", title: "wait for confirmation" },
  etcd: { id: "apply:etcd", title: "update the peer address in etcd" },
  labels: { id: "apply:labels", title: "update the labels and taints of the Node" },
  charts: { id: "apply:charts", title: "wait for helm" },
  manifests: { id: "apply:manifests", title: "wait until k0s has applied the manifests" },
  prune: { id: "apply:prune", title: "wait until k0s has deleted the dropped objects" },
  record: { id: "apply:record", title: "record the running configuration" },
} as const;

/** Lists the steps that an apply operation shows from its start. */
export function listApplySteps(
  plan: ApplyPlan,
  waitKind?: "hold" | "confirm",
  isFollower = false,
): readonly Pick<OperationStep, "id" | "title">[] {
  const restarts = plan.restarts.map((unit) => ({ id: `apply:restart:${unit}`, title: `restart ${unit}` }));
  // In a coordinated apply only the last controller waits for Helm, and which one is last is not known yet.
  const charts = plan.charts.length === 0 || waitKind === "hold" ? [] : [APPLY_STEPS.charts];
  const held = waitKind === "hold" ? [APPLY_STEPS.hold] : [];
  const confirmed = waitKind === "confirm" ? [APPLY_STEPS.confirm] : [];
  const written = plan.files.filter(({ action }) => action === "write");
  const manifests = isFollower || manifestStackNamesOfFiles(written).length === 0 ? [] : [APPLY_STEPS.manifests];
  const end = [
    APPLY_STEPS.record,
    ...(plan.mode.kind === "move" && plan.mode.node.hasPeerAddress ? [APPLY_STEPS.etcd] : []),
    ...(plan.updatesNode === true ? [APPLY_STEPS.labels] : []),
    ...charts,
    ...manifests,
    ...(waitKind !== "hold" && plan.prunes?.some(({ objects }) => objects.length > 0) ? [APPLY_STEPS.prune] : []),
  ];
  return [APPLY_STEPS.check, APPLY_STEPS.snapshot, APPLY_STEPS.write, ...held, ...restarts, ...confirmed, ...end];
}

/** Returns the names of the manifest stacks that these files belong to. */
export function manifestStackNamesOfFiles(files: readonly { readonly path: string }[]): readonly string[] {
  const inStacks = files.filter(({ path }) => path.startsWith(`${K0S_MANIFESTS_DIR}/`));
  return [...new Set(inStacks.map(({ path }) => path.slice(K0S_MANIFESTS_DIR.length + 1).split("/")[0] ?? ""))];
}
