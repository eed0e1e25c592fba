/** `cctl reset`: says what is lost, has the node's name typed, and follows until the node is nobody's. */
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { ResetAnswer, ResetBody } from "../../api/wire.ts";
import type { Arguments } from "../cli/arguments.ts";
import { type Client, clientFor } from "../client/client.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { followAs } from "../client/follow.ts";
import { jsonPrintable, printable } from "../output/printable.ts";
import { listed } from "../output/listed.ts";

export const resetCommand: CctlCommand = {
  words: ["reset"],
  operands: "ADDR",
  summary: "leave the cluster, erase what the node is, and restart it unclaimed",
  flags: [
    { name: "wipe-disks", help: "wipe its data disks, which are kept otherwise" },
    { name: "destroy-cluster", help: "also as the only controller, or with etcd's quorum lost" },
    { name: "clone", help: "make a clone new: another machine id, and the cluster is left alone" },
    { name: "dry-run", help: "show what would be erased, kept and left" },
    { name: "confirm", value: "HOSTNAME", help: "the node's name, instead of typing it" },
  ],
  run: reset,
};

async function reset(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const { flags } = given;
  const isDry = flags.has("dry-run");
  const confirmed = flags.get("confirm");
  if (context.isAgreed && confirmed === undefined && !isDry)
    return fail("usage", "--yes is not enough for a reset", {
      hint: "--confirm HOSTNAME names the node that is erased",
    });
  const client = await clientFor(context, given.positionals[0] ?? "");
  if (!client.ok) return client;
  const body: ResetBody = {
    ...(flags.has("wipe-disks") ? { wipeDisks: true } : {}),
    ...(flags.has("clone") ? { clone: true } : {}),
    ...(flags.has("destroy-cluster") ? { destroyCluster: true } : {}),
  };
  const planned = await client.value.post("/v1/lifecycle/reset?dryRun=true", body);
  if (!planned.ok) {
    if (isDry && context.output === "text") await showAllTheSame(context, client.value, body, planned.error);
    return isDry ? { ok: false, error: wouldBeRefused(planned.error) } : planned;
  }
  const plan = planned.value.json as ResetAnswer;
  const isText = context.output === "text";
  if (isText) context.io.out(formatPlan(client.value.label, plan));
  if (isDry) {
    if (!isText) context.io.out(`${jsonPrintable(planned.value.body.trimEnd())}\n`);
    return ok(exitStatus.done);
  }
  const typed = confirmed ?? (await context.io.ask?.(`type ${printable(plan.hostname)} to reset it: `));
  if (context.io.signal.aborted) return fail("interrupted", "nothing was done");
  if (typed === undefined)
    return fail("declined", "nobody is here to confirm, so nothing was done", { hint: "--confirm HOSTNAME confirms" });
  if (typed.trim() !== plan.hostname)
    return fail("declined", `that is not ${printable(plan.hostname)}, so nothing was done`);
  const answer = await client.value.post("/v1/lifecycle/reset", { ...body, confirm: typed.trim() });
  if (!answer.ok) return answer;
  if (!isText) context.io.out(`${jsonPrintable(answer.value.body.trimEnd())}\n`);
  const { operation } = answer.value.json as ResetAnswer;
  const followed = operation === undefined ? ok(undefined) : await followReset(context, client.value, operation);
  if (!followed.ok) return followed;
  if (isText)
    context.io.out(
      "reset: it restarts, unclaimed, with another fingerprint; its console shows the code to claim it with\n",
    );
  return ok(exitStatus.done);
}

/** By the reason of a refusal: what would have to be asked instead, and how that is typed. */
const WAYS_PAST: ReadonlyMap<string, readonly [ResetBody, string]> = new Map([
  ["last-controller", [{ destroyCluster: true }, "with --destroy-cluster"]],
  ["quorum", [{ destroyCluster: true }, "with --destroy-cluster"]],
  ["other-board", [{ clone: true }, "with --clone"]],
  ["same-board", [{ clone: false }, "without --clone"]],
  ["unreadable", [{ wipeDisks: false }, "without --wipe-disks"]],
]);

const wouldBeRefused = (error: AppError): AppError =>
  WAYS_PAST.has(error.code)
    ? appError(error.code, "as it was asked for, it would be refused", { cause: error })
    : error;

/** Whoever is to consent to a loss must be able to see it first. Only plans are asked for. */
async function showAllTheSame(context: Context, client: Client, asked: ResetBody, refusal: AppError): Promise<void> {
  let body = asked;
  const changes: string[] = [];
  for (let way = WAYS_PAST.get(refusal.code); way !== undefined && !changes.includes(way[1]);) {
    body = { ...body, ...way[0] };
    changes.push(way[1]);
    const planned = await client.post("/v1/lifecycle/reset?dryRun=true", body);
    if (planned.ok) {
      context.io.out(formatPlan(`${client.label}, ${changes.join(" and ")}`, planned.value.json as ResetAnswer));
      return;
    }
    way = WAYS_PAST.get(planned.error.code);
  }
}

export function formatPlan(label: string, { erased, kept, left, skipped }: ResetAnswer): string {
  return [
    `reset of ${label}`,
    ...listed("erased", erased),
    ...listed("kept", kept),
    ...listed("left as it is", left),
    ...listed("not done", skipped),
    "",
  ].join("\n");
}

/** Its operation is erased with all else: whoever saw the last steps begin has seen it succeed. */
async function followReset(context: Context, client: Client, id: string): Promise<Result<unknown, AppError>> {
  return followAs(context, client, id, {
    name: `the reset of ${client.label}`,
    gone(last, streamed) {
      const isForgetting =
        last?.steps.some(({ id: step, state }) => step === "reset:files" && state !== "pending") ?? false;
      // Another key: it is back already, and nobody's.
      const isAnother = !streamed.ok && streamed.error.code === "wrong-peer";
      return isForgetting || isAnother ? "gone" : undefined;
    },
  });
}
