/**
 * One change for the nodes that share it, one node after another. Each makes it as an apply that waits to be confirmed, and
 * none is confirmed before all have it: so all go back if one fails, and by themselves if cctl does.
 */
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import type { Document } from "../../config/document.ts";
import type { ApplyAnswer, ApplyBody, ConfigAnswer, NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { agree } from "../client/agree.ts";
import { waitingIn } from "../client/confirm.ts";
import { printValue } from "../client/answers.ts";
import type { Arguments, FlagSpec } from "../cli/arguments.ts";
import { type Client, clientFor } from "../client/client.ts";
import { refuseWhileWaiting, settledOperation } from "../client/confirm.ts";
import { type Context, exitStatus } from "../cli/context.ts";
import { listOperations, runConfirm, runWrite } from "../client/follow.ts";
import { saidOf } from "../store/pins.ts";
import { printable } from "../output/printable.ts";
import { planText } from "../output/plan.ts";

export const TURN_FLAGS: readonly FlagSpec[] = [
  { name: "dry-run", help: "show the plan and stop" },
  {
    name: "confirm-within",
    value: "DURATION",
    help: "up to 1h, default 30m: a node goes back by itself unless all have it in that time",
  },
];

export interface Member {
  readonly client: Client;
  readonly label: string;
  readonly node: NodeAnswer;
  readonly text: string;
  readonly document: Document;
  readonly etag: string;
}

export interface Turn {
  readonly member: Member;
  readonly body: Pick<ApplyBody, "document" | "rotate">;
  /** Where the body depends on what the turns before have made; it has then only been planned with `body`. */
  readonly lateBody?: () => Promise<Result<Turn["body"], AppError>>;
}

/** What a kind of change needs around the turns, on the way there and on the way back. */
export interface Care {
  /** For the plan. */
  readonly notes: readonly string[];
  /** Whose turn it is; by default that of the first. */
  readonly next?: (left: readonly Member[]) => Promise<Member | undefined>;
  /** Only on the way there: an error keeps the node from its turn. */
  readonly before?: (member: Member) => Promise<Result<unknown, AppError>>;
  /** `left` are still to come. */
  readonly during?: <T>(member: Member, left: readonly Member[], work: () => Promise<T>) => Promise<T>;
  /** When all have it: an error takes it back. */
  readonly prove?: () => Promise<Result<unknown, AppError>>;
}

/** Each as it is now, with the document that it runs. */
export async function openMembers(
  context: Context,
  addresses: readonly string[],
): Promise<Result<readonly Member[], AppError>> {
  const members: Member[] = [];
  for (const address of addresses) {
    const opened = await clientFor(context, address);
    if (!opened.ok) return opened;
    const client = opened.value;
    const { label } = client;
    const [status, config] = [await client.get("/v1/node"), await client.get("/v1/config")];
    if (!status.ok) return untouched(label, "can't be asked", status.error);
    if (!config.ok) return untouched(label, "can't be asked", config.error);
    const node = status.value.json as NodeAnswer;
    if (members.some((other) => other.node.hostname === node.hostname)) return fail("usage", `${label} is named twice`);
    if (!node.bootstrapped) return fail("not-in-service", `${label} is not in service yet`);
    const settled = await refuseWhileWaiting(client);
    if (!settled.ok) return settled;
    const { document: text, etag } = config.value.json as ConfigAnswer;
    const { document } = parseDocument(text, { nowMs: ANY_TIME });
    if (document === undefined) {
      return fail("document", `the document of ${label} can't be read here; nothing was changed on any node`, {
        hint: "this takes the role admin, and a client of a release no older than the node",
      });
    }
    members.push({ client, label, node, text, document, etag });
  }
  return ok(members);
}

const untouched = (label: string, what: string, cause: AppError): Result<never, AppError> =>
  fail(cause.code, `${label} ${what}; nothing was changed on any node`, { cause: saidOf(label, cause) });

export async function planTurn({ member, body }: Turn, confirmWithin?: string): Promise<Result<ApplyAnswer, AppError>> {
  const asked = { ...body, inTurn: true, ...(confirmWithin === undefined ? {} : { confirmWithin }) };
  const answer = await member.client.post("/v1/config?dryRun=true", asked);
  return answer.ok ? ok(answer.value.json as ApplyAnswer) : untouched(member.label, "does not take it", answer.error);
}

interface Planned extends Turn {
  readonly plan: ApplyAnswer;
}

interface Made {
  readonly member: Member;
  readonly id: string;
}

/** Plans, asks and carries out; a node that has it already is left alone. */
export async function takeTurns(
  context: Context,
  { flags }: Pick<Arguments, "flags">,
  turns: readonly Turn[],
  care: Care,
): Promise<Result<number, AppError>> {
  const within = flags.get("confirm-within") ?? "30m";
  const all: Planned[] = [];
  for (const turn of turns) {
    const plan = await planTurn(turn, within);
    if (!plan.ok) return plan;
    all.push({ ...turn, plan: plan.value });
  }
  const changed = all.filter(({ plan }) => plan.status !== "unchanged");
  const notes = [...care.notes, `one after another; unless all have it within ${within}, all go back`];
  const text = [
    ...all.map(({ member, plan }) => planText(plan, member.label, context.paint)),
    ...(changed.length === 0 ? [] : notes.map((note) => `${printable(note)}\n`)),
  ].join("");
  const isCarriedOut = !flags.has("dry-run") && changed.length > 0;
  if (context.output === "text") context.io.out(text);
  else if (isCarriedOut && context.io.ask !== undefined && !context.isAgreed) context.io.err(text);
  if (isCarriedOut) {
    const agreed = await agree(context, `Change ${changed.map(({ member }) => member.node.hostname).join(", ")}`);
    const done = agreed.ok ? await carryOut(context, changed, care, within) : agreed;
    if (!done.ok) return done;
    if (context.output === "text") {
      context.io.out("all have it; change your own copies of their documents and secrets alike\n");
    }
  }
  if (context.output !== "text") {
    const answers = all.map(({ member, plan }) => ({
      node: member.label,
      answer: isCarriedOut && plan.status === "planned" ? { ...plan, status: "reconciled" } : plan,
    }));
    printValue(context, answers);
  }
  return ok(exitStatus.done);
}

/** One after another, in the order of `care`, until `work` says false. */
async function inOrder<T extends { readonly member: Member }>(
  all: readonly T[],
  { next, during = (_member, _left, work) => work() }: Care,
  work: (one: T) => Promise<boolean>,
): Promise<void> {
  let left = all;
  for (;;) {
    const chosen = await next?.(left.map(({ member }) => member));
    const one = left.find(({ member }) => member === chosen) ?? left[0];
    if (one === undefined) return;
    left = left.filter((other) => other !== one);
    const others = left.map(({ member }) => member);
    if (!(await during(one.member, others, () => work(one)))) return;
  }
}

async function carryOut(
  context: Context,
  turns: readonly Planned[],
  care: Care,
  within: string,
): Promise<Result<void, AppError>> {
  const made: Made[] = [];
  let failed: { readonly member?: Member; readonly error: AppError } | undefined;
  await inOrder(turns, care, async (turn) => {
    const { member } = turn;
    const ready = (await care.before?.(member)) ?? ok(undefined);
    const id = ready.ok ? await make(context, turn, within) : ready;
    if (id.ok) made.push({ member, id: id.value });
    else failed = { member, error: id.error };
    return id.ok;
  });
  if (failed === undefined) {
    const proven = (await care.prove?.()) ?? ok(undefined);
    failed = proven.ok ? await findLost(made) : { error: proven.error };
  }
  if (failed === undefined) return confirmAll(context, made);
  const { member, error } = failed;
  const states = new Map(turns.map((turn) => [turn.member, "as before"]));
  if (member !== undefined && ["unreachable", "interrupted", "stuck"].includes(error.code)) {
    states.set(member, `not known; it goes back by itself within ${within}, or at its next start`);
  }
  const others = made.filter((one) => one.member !== member);
  await inOrder(others, care, async (one) => {
    say(context, one.member, "goes back");
    const back = await one.member.client.post(pathOf(one, "cancel"), {});
    states.set(
      one.member,
      back.ok
        ? "as before again"
        : `goes back by itself within ${within} (${saidOf(one.member.label, back.error).message})`,
    );
    return true;
  });
  return fail(error.code, `${member === undefined ? "it does not work" : `${member.label} failed`}, so none keeps it`, {
    cause: member === undefined ? error : saidOf(member.label, error),
    details: [...states].map(([{ label }, state]) => `${label}: ${state}`),
  });
}

const pathOf = ({ id }: Made, verb: "confirm" | "cancel"): string => `/v1/operations/${encodeURIComponent(id)}/${verb}`;

function say({ io, output }: Context, { label }: Member, what: string): void {
  if (output === "text") io.err(`${printable(label)}: ${what}\n`);
}

/** The operation that has made it, and waits. */
async function make(context: Context, turn: Planned, confirmWithin: string): Promise<Result<string, AppError>> {
  const { member, plan } = turn;
  const { client } = member;
  const body = (await turn.lateBody?.()) ?? ok(turn.body);
  if (!body.ok) return body;
  say(context, member, plan.restarted.length === 0 ? "changes" : "k0s restarts");
  const write = () =>
    client.post("/v1/config", { ...body.value, inTurn: true, confirmWithin }, { "If-Match": member.etag });
  const done = await runWrite(context, client, { kind: "apply", write, follow: settledOperation });
  if (!done.ok) return done;
  const id = waitingIn(done.value, plan)?.id;
  return id === undefined ? fail("protocol", "it does not wait to be confirmed") : ok(id);
}

/** One that has lost power since its turn, or whose time is over, has gone back already. */
async function findLost(made: readonly Made[]): Promise<{ member: Member; error: AppError } | undefined> {
  for (const { member, id } of made) {
    const listed = await listOperations(member.client);
    if (!listed.ok) return { member, error: listed.error };
    const operation = listed.value.find((one) => one.id === id);
    if (operation?.phase === "awaiting-confirmation") continue;
    const why = operation?.failureReason ?? "it waits no longer";
    return { member, error: { code: "rolled-back", message: `it has gone back meanwhile: ${why}` } };
  }
  return undefined;
}

/** From the first confirmation on there is no way back, so a failure does not stop the others. */
async function confirmAll(context: Context, made: readonly Made[]): Promise<Result<void, AppError>> {
  const details: string[] = [];
  for (const one of made) {
    const { client, label } = one.member;
    const kept = await runConfirm(context, client, one.id, () => client.post(pathOf(one, "confirm"), {}));
    if (!kept.ok) details.push(`${label}: ${saidOf(label, kept.error).message}`);
  }
  if (details.length === 0) return ok(undefined);
  return fail("not-all", "these could not be confirmed and go back, while the others keep it", {
    details,
    hint: "`cctl confirm` one that still waits; else give the same command again",
  });
}
