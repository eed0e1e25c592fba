/** The plan of an apply on the node itself: with what it has recorded, and what its cluster says of charts that vanish. */
import type { Host } from "../lib/core/ports.ts";
import { readChartStandings } from "../k0s/objects/ask.ts";
import type { Baseline } from "../state/model.ts";
import type { State } from "../state/open.ts";
import type { Paths } from "../lib/core/paths.ts";
import { describeHandEdits, findHandEdits, type Replacement } from "./keep-hand-edits.ts";
import { nodeFingerprintKey } from "./fingerprint-key.ts";
import { type ApplyPlan, planApply, type PlanInput } from "./plan.ts";

export interface LiveNode {
  readonly host: Host;
  readonly state: Pick<State, "meta" | "replacements" | "handover" | "operations">;
  readonly paths: Pick<Paths, "stateDir" | "config">;
}

export async function planOnNode(
  { host, state }: Pick<LiveNode, "host" | "state">,
  baseline: Baseline,
  change: Pick<PlanInput, "running" | "proposal" | "ownPatch" | "isConfirmed" | "newSecrets" | "move">,
): Promise<ApplyPlan> {
  const handedOver = state.handover.done()?.stack;
  const input: PlanInput = {
    ...change,
    node: baseline,
    fingerprintKey: nodeFingerprintKey(state.meta, host.random),
    replaced: state.replacements.done(),
    ...(handedOver === undefined ? {} : { handedOver }),
  };
  const first = planApply(input);
  // The cluster is asked only where its answer counts; a proposal that drops nothing needs no k0s.
  const leaving = [...new Set([...first.diff.vanished, ...first.diff.moved])];
  if (leaving.length === 0) return first;
  return planApply({ ...input, standings: await readChartStandings(host, leaving) });
}

/** With what somebody changed by hand in the files that it replaces, source 1 included. */
export async function withHandEdits(
  { host, paths, state }: LiveNode,
  plan: ApplyPlan,
  { baseline, text }: { readonly baseline: Baseline; /** Becomes source 1. */ readonly text: string },
): Promise<ApplyPlan> {
  // What an operation has written meanwhile is nobody's edit.
  if (plan.diff.result === "unchanged" || state.operations.running() !== undefined) return plan;
  const replaced: readonly Replacement[] = [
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
