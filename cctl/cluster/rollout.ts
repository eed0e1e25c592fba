/**
 * Rolls out one change to several nodes, one at a time. Each node applies it pending confirmation, and none is
 * confirmed until all have it. So all nodes roll back if one fails, and they do so on their own if cctl dies.
 */
import type { PathOf } from "../../api/requests.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import type { Document } from "../../config/document.ts";
import type { ApplyAnswer, ApplyBody, NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { requireUserConfirmation } from "../client/confirmation-prompt.ts";
import { pendingChangeFromOutcome } from "../client/confirm.ts";
import { printJsonOrYaml } from "../client/print-response.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { refuseIfChangePending, waitForApplyPendingOrDone } from "../client/confirm.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { listOperations, sendConfirmWithProgress, sendWriteWithProgress } from "../client/follow.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatApplyPlan } from "../output/plan.ts";

export const DEFAULT_ROLLOUT_TIME_LIMIT = "30m";

export const CONFIG_ROLLOUT_FLAGS: readonly FlagSpec[] = [
  { name: "dry-run", help: "Show the plan without changing anything" },
  {
    name: "confirm-within",
    value: "DURATION",
    help: "Roll back unless all nodes finish in this time (default 30m, max 1h)",
  },
];

export interface ConfigRolloutNode {
  readonly client: NodeClient;
  readonly label: string;
  readonly node: NodeAnswer;
  readonly text: string;
  readonly document: Document;
  readonly etag: string;
}

export interface ConfigRolloutStep {
  readonly member: ConfigRolloutNode;
  readonly body: Pick<ApplyBody, "document" | "rotate" | "acknowledge">;
  /**
   * Builds the request body at the time of the step, if it depends on the results of earlier steps. `body` is then used
   * only for the dry run.
   */
  readonly lateBody?: () => Promise<Result<ConfigRolloutStep["body"], AppError>>;
}

/** Hooks that customize a rollout for one kind of change. They apply both when rolling out and when rolling back. */
export interface ConfigRolloutHooks {
  /** Notes that are printed with the plan. */
  readonly notes: readonly string[];
  /** Chooses the next node. The default is the first remaining one. */
  readonly next?: (remaining: readonly ConfigRolloutNode[]) => Promise<ConfigRolloutNode | undefined>;
  /** Runs before each node is changed, but not during a rollback. An error prevents that node's change. */
  readonly before?: (member: ConfigRolloutNode) => Promise<Result<unknown, AppError>>;
  /** Wraps the change or rollback of one node. `remaining` lists the nodes that are still to come. */
  readonly during?: <T>(
    member: ConfigRolloutNode,
    remaining: readonly ConfigRolloutNode[],
    work: () => Promise<T>,
  ) => Promise<T>;
  /** Verifies the change once all nodes have it. An error rolls the change back. */
  readonly prove?: () => Promise<Result<unknown, AppError>>;
}

/** Fetches each node's current status and running document. */
export async function loadRolloutNodes(
  context: CctlContext,
  addresses: readonly string[],
): Promise<Result<readonly ConfigRolloutNode[], AppError>> {
  const members: ConfigRolloutNode[] = [];
  for (const address of addresses) {
    const opened = await createNodeClient(context, address);
    if (!opened.ok) return opened;
    const client = opened.value;
    const { label } = client;
    const [status, config] = [await client.get("/v1/node"), await client.get("/v1/config")];
    if (!status.ok) return nothingChangedError(label, "could not be queried", status.error);
    if (!config.ok) return nothingChangedError(label, "could not be queried", config.error);
    const node = status.value.json;
    if (members.some((other) => other.client.pin.fingerprint === client.pin.fingerprint))
      return fail("usage", `node ${label} is listed twice`);
    if (!node.bootstrapped) return fail("not-in-service", `${label} is not in service yet`);
    const noPendingChange = await refuseIfChangePending(client);
    if (!noPendingChange.ok) return noPendingChange;
    const { document: text, etag } = config.value.json;
    const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    if (document === undefined) {
      return fail("document", `failed to parse the document of ${label}; nothing was changed on any node`, {
        hint: "this command requires the admin role and a client at least as new as the node",
      });
    }
    members.push({ client, label, node, text, document, etag });
  }
  return ok(members);
}

const nothingChangedError = (label: string, what: string, cause: AppError): Result<never, AppError> =>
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

export interface PlannedStep extends ConfigRolloutStep {
  readonly plan: ApplyAnswer;
}

interface PendingStep {
  readonly member: ConfigRolloutNode;
  readonly id: string;
}

/** Plans a rollout, prompts for confirmation and executes it. A node that already has the change is skipped. */
export async function confirmAndRollOutToNodes(
  context: CctlContext,
  { flags }: Pick<ParsedArguments, "flags">,
  steps: readonly ConfigRolloutStep[],
  hooks: ConfigRolloutHooks,
): Promise<Result<number, AppError>> {
  const within = flags.get("confirm-within") ?? DEFAULT_ROLLOUT_TIME_LIMIT;
  const all: PlannedStep[] = [];
  for (const step of steps) {
    const plan = await dryRunRolloutStep(step, within);
    if (!plan.ok) return plan;
    all.push({ ...step, plan: plan.value });
  }
  const changed = all.filter(({ plan }) => plan.status !== "unchanged");
  const notes = [
    ...hooks.notes,
    `the nodes change one at a time; all roll back unless every node has the change within ${within}`,
  ];
  const text = [
    ...all.map(({ member, plan }) => formatApplyPlan(plan, member.label, context.paint)),
    ...(changed.length === 0 ? [] : notes.map((note) => `${escapeControlChars(note)}\n`)),
  ].join("");
  const shouldExecute = !flags.has("dry-run") && changed.length > 0;
  if (context.output === "text") context.io.out(text);
  else if (shouldExecute && context.io.ask !== undefined && !context.hasYesFlag) context.io.err(text);
  if (shouldExecute) {
    const agreed = await requireUserConfirmation(
      context,
      `Change ${changed.map(({ member }) => member.node.hostname).join(", ")}`,
    );
    const result = agreed.ok ? await executeRollout(context, changed, hooks, within) : agreed;
    if (!result.ok) return result;
    if (context.output === "text") {
      context.io.out("applied on all nodes; make the same change in your own copies of their documents and secrets\n");
    }
  }
  if (context.output !== "text") {
    const answers = all.map(({ member, plan }) => ({
      node: member.label,
      answer: shouldExecute && plan.status === "planned" ? { ...plan, status: "reconciled" } : plan,
    }));
    printJsonOrYaml(context, answers);
  }
  return ok(cctlExitCodes.done);
}

/** Runs `work` for one node at a time, in the order that the hooks choose, until it returns false. */
async function forEachInHookOrder<T extends { readonly member: ConfigRolloutNode }>(
  all: readonly T[],
  { next, during = (_member, _left, work) => work() }: ConfigRolloutHooks,
  work: (one: T) => Promise<boolean>,
): Promise<void> {
  let remaining = all;
  for (;;) {
    const chosen = await next?.(remaining.map(({ member }) => member));
    const one = remaining.find(({ member }) => member === chosen) ?? remaining[0];
    if (one === undefined) return;
    remaining = remaining.filter((other) => other !== one);
    const others = remaining.map(({ member }) => member);
    if (!(await during(one.member, others, () => work(one)))) return;
  }
}

/** Applies the steps one node at a time, and confirms them once every node has the change. */
export async function executeRollout(
  context: CctlContext,
  steps: readonly PlannedStep[],
  hooks: ConfigRolloutHooks,
  within: string,
): Promise<Result<void, AppError>> {
  const pending: PendingStep[] = [];
  let failed: { readonly member?: ConfigRolloutNode; readonly error: AppError } | undefined;
  await forEachInHookOrder(steps, hooks, async (step) => {
    const { member } = step;
    const ready = (await hooks.before?.(member)) ?? ok(undefined);
    const id = ready.ok ? await applyStep(context, step, within) : ready;
    if (id.ok) pending.push({ member, id: id.value });
    else failed = { member, error: id.error };
    return id.ok;
  });
  if (failed === undefined) {
    const verified = (await hooks.prove?.()) ?? ok(undefined);
    failed = verified.ok ? await findRolledBackNode(pending) : { error: verified.error };
  }
  if (failed === undefined) return confirmAll(context, pending);
  const { member, error } = failed;
  const states = new Map(steps.map((step) => [step.member, "unchanged"]));
  if (member !== undefined && ["unreachable", "interrupted", "stuck"].includes(error.code)) {
    states.set(member, `unknown; rolls back automatically within ${within}, or at its next start`);
  }
  const others = pending.filter((one) => one.member !== member);
  await forEachInHookOrder(others, hooks, async (one) => {
    reportProgress(context, one.member, "rolling back");
    const rolledBack = await one.member.client.post(pathOf(one, "cancel"), {});
    states.set(
      one.member,
      rolledBack.ok
        ? "rolled back"
        : `rolls back automatically within ${within} (${stripNodeNameFromError(one.member.label, rolledBack.error).message})`,
    );
    return true;
  });
  return fail(
    error.code,
    `${member === undefined ? "the change failed verification" : `the change failed on ${member.label}`}, so no node keeps it`,
    {
      cause: member === undefined ? error : stripNodeNameFromError(member.label, error),
      details: [...states].map(([{ label }, state]) => `${label}: ${state}`),
    },
  );
}

const pathOf = ({ id }: PendingStep, verb: "confirm" | "cancel"): PathOf<"confirmOperation" | "cancelOperation"> =>
  `/v1/operations/${encodeURIComponent(id)}/${verb}`;

function reportProgress({ io, output }: CctlContext, { label }: ConfigRolloutNode, what: string): void {
  if (output === "text") io.err(`${escapeControlChars(label)}: ${what}\n`);
}

/** Applies a step on its node, and returns the ID of the operation that now awaits confirmation. */
async function applyStep(
  context: CctlContext,
  step: PlannedStep,
  confirmWithin: string,
): Promise<Result<string, AppError>> {
  const { member, plan } = step;
  const { client } = member;
  const body = (await step.lateBody?.()) ?? ok(step.body);
  if (!body.ok) return body;
  reportProgress(context, member, plan.restarted.length === 0 ? "applying the change" : "restarting k0s");
  const write = () =>
    client.post("/v1/config", { ...body.value, inTurn: true, confirmWithin }, { "If-Match": member.etag });
  const result = await sendWriteWithProgress(context, client, {
    kind: "apply",
    write,
    follow: waitForApplyPendingOrDone,
  });
  if (!result.ok) return result;
  const id = pendingChangeFromOutcome(result.value, plan)?.id;
  return id === undefined ? fail("protocol", "the node did not report a change awaiting confirmation") : ok(id);
}

/**
 * Finds a node that has already rolled back, because it lost power after its step or its confirmation timeout expired.
 */
async function findRolledBackNode(
  pending: readonly PendingStep[],
): Promise<{ member: ConfigRolloutNode; error: AppError } | undefined> {
  for (const { member, id } of pending) {
    const listed = await listOperations(member.client);
    if (!listed.ok) return { member, error: listed.error };
    const operation = listed.value.find((one) => one.id === id);
    if (operation?.phase === "awaiting-confirmation") continue;
    const reason = operation?.failureReason ?? "the change is no longer awaiting confirmation";
    return { member, error: { code: "rolled-back", message: `the node has already rolled back: ${reason}` } };
  }
  return undefined;
}

/**
 * Confirms the change on all nodes. After the first confirmation a rollback is impossible, so one failure does not stop
 * the rest.
 */
async function confirmAll(context: CctlContext, pending: readonly PendingStep[]): Promise<Result<void, AppError>> {
  const details: string[] = [];
  for (const one of pending) {
    const { client, label } = one.member;
    const confirmed = await sendConfirmWithProgress(context, client, one.id, () =>
      client.post(pathOf(one, "confirm"), {}),
    );
    if (!confirmed.ok) details.push(`${label}: ${stripNodeNameFromError(label, confirmed.error).message}`);
  }
  if (details.length === 0) return ok(undefined);
  return fail("not-all", "failed to confirm the change on these nodes, so they roll back while the others keep it", {
    details,
    hint: "run `cctl confirm` on any node that is still awaiting confirmation; otherwise run the same command again",
  });
}
