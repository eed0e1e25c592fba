/** Implements `cctl confirm` and `cctl cancel`, which keep or roll back a change that is awaiting confirmation. */
import type { PathOf } from "../../api/requests.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type Operation, isOperationFinished } from "../../api/records.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { NodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { type NodeApiWriteOutcome, operationToResult, sendConfirmWithProgress } from "../shell/follow.ts";
import { reportLostContact } from "../shell/lost-contact.ts";
import { escapeControlChars } from "../output/printable.ts";
import { reconnectTimeoutMs, reconnectIntervalMs } from "../client/read-stream.ts";
import { type ChangeOutcome, changeNode, printOutcome, withoutQuestion } from "../shell/change.ts";
import { describeResponse } from "../shell/outcome.ts";
import { askYesNo } from "../shell/confirmation-prompt.ts";

export const confirmAndCancelCommands: readonly CctlCommand[] = [
  {
    words: ["confirm"],
    operands: "ADDR [ID]",
    summary: "Keep an applied change that is awaiting confirmation",
    example: "cctl confirm node1",
    flags: [],
    run: changeNode(async (client, args, context) => {
      const pending = await findPendingChange(client, args);
      return pending.ok ? withoutQuestion(() => confirmPendingChange(context, pending.value)) : pending;
    }),
  },
  {
    words: ["cancel"],
    operands: "ADDR [ID]",
    summary: "Roll back an applied change that is awaiting confirmation",
    example: "cctl cancel node1",
    flags: [],
    run: changeNode(async (client, args) => {
      const pending = await findPendingChange(client, args);
      if (!pending.ok) return pending;
      const question = `Roll back operation ${pending.value.id} on ${client.label}`;
      return ok({
        text: "",
        question,
        ifDeclined: "nothing was done",
        execute: () => rollBackPendingChange(pending.value),
      });
    }),
  },
];

const pathOf = (id: string, verb: "confirm" | "cancel"): PathOf<"confirmOperation" | "cancelOperation"> =>
  `/v1/operations/${encodeURIComponent(id)}/${verb}`;

interface PendingChange {
  readonly client: NodeClient;
  readonly id: string;
}

/** Returns the ID of the operation awaiting confirmation, or undefined if there is none. A node has at most one. */
async function findPendingOperationId(client: NodeClient): Promise<Result<string | undefined, AppError>> {
  const answer = await client.get("/v1/operations");
  if (!answer.ok) return answer;
  const { operations } = answer.value.json;
  return ok(operations.find(({ phase }) => phase === "awaiting-confirmation")?.id);
}

async function findPendingChange(
  client: NodeClient,
  { positionals }: ParsedArguments,
): Promise<Result<PendingChange, AppError>> {
  const [node = "", operationId] = positionals;
  if (operationId !== undefined) return ok({ client, id: operationId });
  const pending = await findPendingOperationId(client);
  if (!pending.ok) return pending;
  if (pending.value !== undefined) return ok({ client, id: pending.value });
  const hint = `cctl operations ${node}`;
  return fail("nothing-waits", `no change is awaiting confirmation on ${client.label}`, { hint });
}

/**
 * Fails if a change is awaiting confirmation. A plan compares against the recorded document, but the node is running
 * the pending one. Reporting `unchanged` would mislead an operator who applies the old document to get it back.
 */
export async function refuseIfChangePending(client: NodeClient): Promise<Result<void, AppError>> {
  const pending = await findPendingOperationId(client);
  if (!pending.ok) return pending;
  return pending.value === undefined ? ok(undefined) : pendingChangeFailure(client, pending.value);
}

export function pendingChangeFailure(client: NodeClient, id: string): Result<never, AppError> {
  return fail(
    "busy",
    `${client.label} has a change that is awaiting confirmation (operation ${escapeControlChars(id)})`,
    {
      hint: `roll it back with cctl cancel ${client.name} ${escapeControlChars(id)}, or keep it with cctl confirm ${client.name} ${escapeControlChars(id)}`,
    },
  );
}

/**
 * Confirms a pending change. Every request opens a new connection, so success proves that the node is reachable after
 * the change.
 */
export async function confirmPendingChange(
  context: CctlContext,
  { client, id }: PendingChange,
): Promise<Result<ChangeOutcome, AppError>> {
  const confirmed = await sendConfirmWithProgress(context, client, id, () => client.post(pathOf(id, "confirm"), {}));
  if (!confirmed.ok) return confirmed;
  const answer = confirmed.value;
  const restarted = answer?.restarted ?? [];
  const restartSummary =
    restarted.length === 0 ? "nothing restarted" : `restarted ${escapeControlChars(restarted.join(", "))}`;
  const apiNote = isApiOff(answer) ? `the API of ${client.label} is now disabled; only its console is available\n` : "";
  return ok({ text: `confirmed: ${restartSummary}\n${apiNote}`, data: answer ?? { operation: id } });
}

const isApiOff = (answer: ApplyAnswer | undefined): boolean =>
  answer?.fields.some(({ path, new: wanted }) => path === "api.enabled" && wanted === false) === true;

export async function rollBackPendingChange({ client, id }: PendingChange): Promise<Result<ChangeOutcome, AppError>> {
  const response = await client.post(pathOf(id, "cancel"), {});
  return describeResponse(response, () => "rolled back: the previous configuration is restored\n");
}

/**
 * Handles an apply that awaits confirmation. Prints how to confirm it and, on a terminal, prompts the operator once the
 * node has responded over a new connection. `within` is the confirmation timeout as requested.
 */
export async function promptToKeepChange(
  context: CctlContext,
  pending: PendingChange & { readonly node: string; readonly answer: ApplyAnswer; readonly within: string },
): Promise<Result<number, AppError>> {
  const { client, id, node, answer, within } = pending;
  const isNewCa = answer.fields.some(({ path }) => path.startsWith("api.operatorCA"));
  const dirFlag = isNewCa ? " --dir DIR" : "";
  const confirmCommand = `cctl${dirFlag} confirm ${node} ${escapeControlChars(id)}`;
  const print = context.output === "text" ? context.io.out : context.io.err;
  print(
    `applied on ${client.label}; rolls back in ${escapeControlChars(within)} unless you confirm it: ${confirmCommand}\n`,
  );
  if (isNewCa)
    print("DIR must hold the new CA and a client certificate issued by it; the old certificates cannot confirm\n");
  const { ask } = context.io;
  if (isNewCa || context.hasYesFlag || ask === undefined || context.output !== "text") return ok(cctlExitCodes.done);
  const health = await client.get("/v1/health");
  const interruptedError = fail(
    "interrupted",
    `the change is still awaiting confirmation; ${client.name} rolls it back unless you confirm it`,
    {
      hint: confirmCommand,
    },
  );
  if (context.io.signal.aborted) return interruptedError;
  if (!health.ok) {
    const hint = "the node will roll back the change automatically; no action is needed";
    return fail(health.error.code, "the node is unreachable over a new connection after the change", {
      cause: health.error,
      hint,
    });
  }
  if (await askYesNo(context, `${client.label} responds over a new connection. Keep the change`)) {
    return printOutcome(context, await confirmPendingChange(context, pending));
  }
  if (context.io.signal.aborted) return interruptedError;
  const rolledBack = await printOutcome(context, await rollBackPendingChange(pending));
  return rolledBack.ok ? fail("declined", "the change was not confirmed and has been rolled back") : rolledBack;
}

/** Polls an apply whose response was lost, until its operation awaits confirmation or has finished. */
export async function waitForApplyPendingOrDone(
  context: CctlContext,
  client: NodeClient,
  id: string,
): Promise<Result<Operation, AppError>> {
  let sinceMs = context.clock.monotonicMs();
  for (;;) {
    const answer = await client.get(`/v1/operations/${encodeURIComponent(id)}`);
    if (answer.ok) sinceMs = context.clock.monotonicMs();
    else if (answer.error.code !== "unreachable" || context.clock.monotonicMs() - sinceMs > reconnectTimeoutMs)
      return answer;
    else reportLostContact(context, { client, kind: "apply", sinceMs }, reconnectTimeoutMs);
    const operation = answer.ok ? answer.value.json : undefined;
    if (operation?.phase === "awaiting-confirmation") return ok(operation);
    if (operation !== undefined && isOperationFinished(operation.phase)) return operationToResult(operation);
    await context.clock.sleep(reconnectIntervalMs, context.io.signal);
    if (context.io.signal.aborted)
      return fail("interrupted", `stopped watching; operation ${id} continues on the node`);
  }
}

export function pendingChangeFromOutcome(
  outcome: NodeApiWriteOutcome<ApplyAnswer>,
  plan: ApplyAnswer,
): { readonly id: string; readonly answer: ApplyAnswer } | undefined {
  const status = "awaiting-confirmation";
  if (outcome.kind === "operation") {
    const { id, phase } = outcome.operation;
    return phase === status ? { id, answer: { ...plan, status, operation: id } } : undefined;
  }
  const answer = outcome.answer.json;
  return answer.status === status && answer.operation !== undefined ? { id: answer.operation, answer } : undefined;
}
