/** Plans, confirms and executes one change to the documents of the nodes on the command line, all or nothing. */
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok, err } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { pendingChangeFailure } from "../actions/confirm.ts";
import { DEFAULT_ROLLOUT_TIME_LIMIT, type LiveNode, restartsController } from "../engine/model.ts";
import { type NodeChange, type RollingChangePhase, executeRollingChange } from "../engine/rolling-change.ts";
import { createRun, type Run } from "../engine/run.ts";
import { inspectNode } from "../engine/snapshot.ts";
import { formatApplyPlan } from "../output/plan.ts";
import { escapeControlChars } from "../output/printable.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { runPlan } from "../engine/run-plan.ts";

export const CONFIG_ROLLOUT_FLAGS: readonly FlagSpec[] = [
  { name: "dry-run", help: "Show the plan without changing anything" },
  {
    name: "confirm-within",
    value: "DURATION",
    help: "Roll back unless all nodes finish in this time (default 30m, max 1h)",
  },
];

/** A node in service that has no change awaiting confirmation. */
export interface ConfigRolloutNode extends LiveNode {
  readonly text: string;
  readonly document: Document;
  readonly etag: string;
}

export interface ConfigRolloutStep extends Pick<NodeChange, "lateBody"> {
  readonly member: ConfigRolloutNode;
  readonly body: Pick<ApplyBody, "document" | "rotate" | "acknowledge">;
}

export interface ConfigRolloutHooks extends Pick<RollingChangePhase, "last" | "during" | "prove"> {
  /** Notes that are printed with the plan. */
  readonly notes: readonly string[];
}

/** Reads a node's status and running document, for `loadNodes`. */
export async function readRolloutNode(client: NodeClient): Promise<Result<ConfigRolloutNode, AppError>> {
  const { label } = client;
  const inspected = await inspectNode(client);
  if (!inspected.ok) return inspected;
  const { status, current, pending, running } = inspected.value;
  if (!status.bootstrapped || current === undefined) return fail("not-in-service", `${label} is not in service yet`);
  // The quorum check cannot see a restart that is about to begin.
  if (running?.kind === "apply") {
    return fail("busy", `${label} is still applying or rolling back a change`, {
      hint: `wait for it: cctl operations ${client.name} ${running.id} --follow`,
    });
  }
  return pending === undefined ? ok({ label, client, status, ...current }) : pendingChangeFailure(client, pending.id);
}

export const nothingChangedError = (label: string, what: string, cause: AppError): Result<never, AppError> =>
  fail(cause.code, `${label} ${what}; nothing was changed on any node`, {
    cause: stripNodeNameFromError(label, cause),
  });

export async function dryRunRolloutStep(
  { member, body }: ConfigRolloutStep,
  confirmWithin?: string,
): Promise<Result<ApplyAnswer, AppError>> {
  const request = { ...body, inTurn: true, ...(confirmWithin === undefined ? {} : { confirmWithin }) };
  const response = await member.client.post("/v1/config?dryRun=true", request);
  return response.ok
    ? ok(response.value.json)
    : nothingChangedError(member.label, "did not accept the change", response.error);
}

/** Plans a rollout, prompts for confirmation and executes it. A node that already has the change is skipped. */
export async function confirmAndRollOutToNodes(
  context: CctlContext,
  args: Pick<ParsedArguments, "flags">,
  steps: readonly ConfigRolloutStep[],
  { notes: ownNotes, ...hooks }: ConfigRolloutHooks,
): Promise<Result<number, AppError>> {
  const confirmWithin = args.flags.get("confirm-within") ?? DEFAULT_ROLLOUT_TIME_LIMIT;
  const all: NodeChange[] = [];
  for (const step of steps) {
    const plan = await dryRunRolloutStep(step, confirmWithin);
    if (!plan.ok) return plan;
    all.push({ ...step.member, body: step.body, lateBody: step.lateBody, plan: plan.value });
  }
  const nodes = all.filter(({ plan }) => plan.status !== "unchanged");
  const order = `the nodes change one at a time; all roll back unless every node has the change within ${confirmWithin}`;
  const stops = nodes.filter(restartsController);
  const phase: RollingChangePhase = { kind: "rolling-change", steps: [order], nodes, stops, confirmWithin, ...hooks };
  const text = [
    ...all.map(({ label, plan }) => formatApplyPlan(plan, label, context.paint)),
    ...(nodes.length === 0 ? [] : [...ownNotes, ...phase.steps].map((note) => `${escapeControlChars(note)}\n`)),
  ].join("");
  const listAnswers = (status: ApplyAnswer["status"]) =>
    all.map(({ label, plan }) => ({ node: label, answer: plan.status === "planned" ? { ...plan, status } : plan }));
  const reminder = "applied on all nodes; make the same change in your own copies of their documents and secrets\n";
  return runPlan(createRun(context, all), args, {
    text,
    data: listAnswers("planned"),
    question: `Change ${nodes.map(({ status }) => status.hostname).join(", ")}`,
    phases: nodes.length === 0 ? [] : [phase],
    executors: { "rolling-change": rollOut },
    finish: async () => ok({ text: nodes.length === 0 ? "" : reminder, data: listAnswers("reconciled") }),
  });
}

/** A rerun refuses a node with an unconfirmed change, because that change could belong to another command. */
async function rollOut(run: Run, phase: RollingChangePhase): Promise<Result<void, AppError>> {
  const result = await executeRollingChange(run, phase);
  if (result.ok || !hasErrorCode(result.error, "interrupted", "unreachable", "members-silent")) return result;
  const hint =
    "run the same command again once all nodes are up and have rolled back; to roll back sooner, run `cctl cancel NODE` for one node at a time";
  return err({ ...result.error, hint });
}
