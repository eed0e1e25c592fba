/** Protects the data of applications in `cctl apply`, which has no cluster file and finds machines in the local node list. */
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { mergeClusterWideBlocks } from "../../config/edit/with-blocks.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import type { Known, LiveNode } from "../engine/model.ts";
import { printProgress } from "../engine/progress.ts";
import { createRun } from "../engine/run.ts";
import { inspectNode, readLiveNode } from "../engine/snapshot.ts";
import { executeCopies } from "./copy.ts";
import { discoverApplications } from "./discover.ts";
import { formatApplicationPlan, planApplicationPhases } from "./phases.ts";
import { executeStarts } from "./roll-back.ts";
import { listChangedApplications, selectCopies } from "./select.ts";
import type { InheritedSettings } from "../../config/inherited.ts";

export interface CopyStep {
  /** Whole lines for the plan. */
  readonly text: string;
  /** Why the apply is refused. */
  readonly error: AppError | undefined;
  /** Copies the volumes, and prints the names of the copies. */
  readonly execute: () => Promise<Known<unknown>>;
}

const NOTHING_TO_COPY: CopyStep = { text: "", error: undefined, execute: async () => ok(undefined) };

interface PlannedApply {
  /** The operator's document. */
  readonly text: string;
  /** Present if only these blocks of it are applied. */
  readonly blocks?: ApplyBody["blocks"];
  /** True with `--no-backup`. */
  readonly skipsBackup: boolean;
}

const parse = (text: string, inherited?: InheritedSettings): Document | undefined =>
  parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited }).document;

/** `changing` is a node that the apply changes, with its response to the dry run. */
export async function prepareCopyStep(
  context: CctlContext,
  changing: { readonly client: NodeClient; readonly plan: ApplyAnswer } | undefined,
  { text, blocks, skipsBackup }: PlannedApply,
): Promise<Known<CopyStep>> {
  if (changing === undefined) return ok(NOTHING_TO_COPY);
  const { client, plan: answer } = changing;
  if (answer.firstBoot !== undefined || listChangedApplications([answer]).length === 0) return ok(NOTHING_TO_COPY);
  const given = parse(text);
  // A node refuses to drop `volumes` while any exist.
  if (given !== undefined && given.volumes === undefined) return ok(NOTHING_TO_COPY);
  const controller = await inspectNode(client);
  // A node's document may be too new for this client, which matters only if copies are due.
  if (!controller.ok) {
    const isDue =
      given !== undefined &&
      selectCopies({ documents: [{ current: undefined, next: given }], skipsBackup }, []) !== "none";
    return isDue || controller.error.code !== "document" ? controller : ok(NOTHING_TO_COPY);
  }
  const { current } = controller.value;
  const merged = current && blocks ? mergeClusterWideBlocks(current.text, blocks) : ok(text);
  if (!merged.ok) return merged;
  const next = parse(merged.value, current?.inherited);
  if (current === undefined || next === undefined) return ok(NOTHING_TO_COPY);
  const controllers = [controller.value];
  const plans = await discoverApplications(context, {
    controllers,
    current: current.document,
    next,
    answers: [answer],
    // With `blocks`, the file's `beforeChange` counts although the controller keeps its own backup settings.
    documents: [{ current: current.document, next: given?.backup?.volumes?.beforeChange === undefined ? next : given }],
    skipsBackup,
    rollBack: new Set(),
    findMachine: (node) => findMachine(context, controller.value, node),
  });
  const { copy, giveUp } = planApplicationPhases(plans, controllers, "");
  return ok({
    text: plans.flatMap((plan) => formatApplicationPlan(plan, context.paint).map((line) => `${line}\n`)).join(""),
    error: plans.flatMap(({ problems }) => problems)[0],
    async execute() {
      const run = createRun(context, controllers);
      const started = giveUp.nodes.length === 0 ? ok(undefined) : await executeStarts(run, giveUp);
      const copied = started.ok && copy.nodes.length > 0 ? await executeCopies(run, copy) : started;
      for (const line of run.changes.format()) printProgress(context, line);
      return copied;
    },
  });
}

/** A machine of another cluster may have the same name. */
export async function findMachine(
  context: CctlContext,
  controller: LiveNode,
  node: string,
): Promise<LiveNode | undefined> {
  const hasNode = ({ status }: LiveNode): boolean =>
    status.hostname.toLowerCase() === node && status.clusterID === controller.status.clusterID;
  if (hasNode(controller)) return controller;
  const client = await createNodeClient(context, node);
  const machine = client.ok ? await readLiveNode(client.value) : client;
  return machine.ok && hasNode(machine.value) ? machine.value : undefined;
}
