/** An upgrade or a rollback from the check to the end: one plan, one question. */
import { type AppError } from "../../kit/app-error.ts";
import { type Result, ok } from "../../kit/result.ts";
import { agree } from "../agree.ts";
import { printValue } from "../answers.ts";
import type { Context } from "../context.ts";
import { upgradePlanText } from "../text/upgrade.ts";
import { checkNode, isUrl, reach, say } from "./check.ts";
import type { Outcome, Wish } from "./model.ts";
import { boot, stage } from "./turn.ts";
import { readBundleFile } from "./upload.ts";

export async function rollOut(context: Context, wish: Wish): Promise<Result<void, AppError>> {
  const file =
    wish.bundle === undefined || isUrl(wish.bundle) ? ok(undefined) : await readBundleFile(context, wish.bundle);
  if (!file.ok) return file;
  const named = await reach(context, wish.addresses[0] ?? "");
  if (!named.ok) return named;
  const checked = await checkNode(context, named.value, wish, file.value);
  if (!checked.ok) return checked;
  const { client, plan } = checked.value;
  const end = (outcome: Outcome, result: Result<void, AppError> = ok(undefined)): Result<void, AppError> => {
    if (context.output !== "text") printValue(context, [{ node: client.label, outcome, plan }]);
    return result;
  };
  if (plan === undefined) {
    say(context, client, "runs this release already, nothing to do");
    return end("unchanged");
  }
  const text = upgradePlanText(plan, client.label, context.paint);
  if (context.output === "text") context.io.out(text);
  else if (context.io.ask !== undefined && !context.isAgreed) context.io.err(text);
  if (wish.isDryRun) return end("untouched");
  const verb = wish.way === "rollback" ? "Roll back" : wish.isStageOnly ? "Stage this on" : "Upgrade";
  const agreed = await agree(context, `${verb} ${client.label}`);
  if (!agreed.ok) return end("untouched", agreed);
  const planned = { ...checked.value, plan };
  const staged = await stage(context, planned, wish);
  if (!staged.ok || wish.isStageOnly) return end(staged.ok ? "staged" : outcomeOf(staged.error), staged);
  const booted = await boot(context, planned, wish);
  return end(booted.ok ? "good" : outcomeOf(booted.error), booted);
}

function outcomeOf({ code }: AppError): Outcome {
  if (code === "rolled-back") return "back";
  return code === "unreachable" || code === "interrupted" ? "unknown" : "failed";
}
