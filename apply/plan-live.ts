/** Plans an apply on the node itself, using its recorded state and the cluster's view of any dropped charts. */
import type { Document } from "../config/document.ts";
import type { Host } from "../lib/core/ports.ts";
import { readChartPresences } from "../k0s/objects/query.ts";
import { describeNextRuns } from "../provision/machine/next-run.ts";
import type { AppliedConfigBaseline } from "../state/model.ts";
import type { NodeStateStore } from "../state/open.ts";
import type { NodePaths } from "../lib/core/paths.ts";
import { describeHandEdits, findHandEdits, type FileReplacement } from "./keep-hand-edits.ts";
import { ensureFingerprintKey } from "./fingerprint-key.ts";
import { type ApplyPlan, planApply, type ApplyPlanInput } from "./plan.ts";

export interface ApplyPlanningContext {
  readonly host: Host;
  readonly state: Pick<NodeStateStore, "meta" | "replacements" | "handover" | "operations">;
  readonly paths: Pick<NodePaths, "stateDir" | "config">;
}

export async function planApplyFromNodeState(
  { host, state }: Pick<ApplyPlanningContext, "host" | "state">,
  baseline: AppliedConfigBaseline,
  change: Omit<ApplyPlanInput, "node" | "fingerprintKey" | "replaced" | "handedOver" | "chartPresences">,
): Promise<ApplyPlan> {
  const handedOver = state.handover.done()?.stack;
  const input: ApplyPlanInput = {
    ...change,
    node: baseline,
    fingerprintKey: ensureFingerprintKey(state.meta, host.random),
    replaced: state.replacements.done(),
    ...(handedOver === undefined ? {} : { handedOver }),
  };
  const offlinePlan = planApply(input);
  // The cluster is queried only when needed, so a proposal that drops no chart can be planned without k0s.
  const droppedCharts = [...new Set([...offlinePlan.diff.vanished, ...offlinePlan.diff.moved])];
  if (droppedCharts.length === 0) return offlinePlan;
  return planApply({ ...input, chartPresences: await readChartPresences(host, droppedCharts) });
}

/** Adds to the plan when each timer whose settings change will run next. */
export async function addNextRunsToPlan(
  { host }: ApplyPlanningContext,
  plan: ApplyPlan,
  proposal: Document,
): Promise<ApplyPlan> {
  const isChanged = (block: string): boolean => plan.diff.fields.some(({ path }) => path.split(".")[0] === block);
  return { ...plan, consequences: [...plan.consequences, ...(await describeNextRuns(host, proposal, isChanged))] };
}

/** Adds to the plan the manual edits that the apply would overwrite, including any in /etc/corium/config.yaml. */
export async function addHandEditsToPlan(
  { host, paths, state }: ApplyPlanningContext,
  plan: ApplyPlan,
  {
    baseline,
    text,
  }: {
    readonly baseline: AppliedConfigBaseline;
    /** The new content of /etc/corium/config.yaml. */ readonly text: string;
  },
): Promise<ApplyPlan> {
  // Files written by a running operation must not be mistaken for manual edits.
  if (plan.diff.result === "unchanged" || state.operations.running() !== undefined) return plan;
  const replaced: readonly FileReplacement[] = [
    ...plan.files
      .filter(({ isUnrecorded }) => isUnrecorded !== true)
      .map((file) => ({
        path: file.path,
        recorded: baseline.rendered[file.path],
        content: file.action === "write" ? file.file.content : undefined,
      })),
    { path: paths.config, recorded: baseline.document.sha256, content: text },
  ];
  const handEdits = await findHandEdits(host, paths.stateDir, replaced);
  return { ...plan, handEdits, consequences: [...plan.consequences, ...describeHandEdits(handEdits)] };
}
