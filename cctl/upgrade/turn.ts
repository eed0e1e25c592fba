/** One node's turn: the release is written to its other slot, and then booted once. */
import { type AppError, fail } from "../../kit/app-error.ts";
import { type Result, ok } from "../../kit/result.ts";
import { describeRelease } from "../../supervisor/status/upgrade-lines.ts";
import type { Context } from "../context.ts";
import { readPlan, readUpgrade, say } from "./check.ts";
import type { Planned, Wish } from "./model.ts";
import { patienceMs, runOperation } from "./watch.ts";

/** Afterwards the other slot has the release that was agreed to, and the node has nothing against starting it. */
export async function stage(context: Context, { client, plan }: Planned, wish: Wish): Promise<Result<void, AppError>> {
  if (wish.bundle !== undefined) {
    const staged = await runOperation(context, client, {
      kind: "stage",
      path: "/v1/upgrade/stage",
      body: wish.consent,
    });
    if (!staged.ok) return staged;
  }
  // Staging alone takes a lesser role than a dry run of the start.
  const now = wish.isStageOnly ? await readUpgrade(client) : await readPlan(client, wish.way, wish.trial);
  if (!now.ok) return now;
  const there = "to" in now.value ? now.value.to : now.value.target;
  if (there?.digest !== plan.to.digest) {
    const has = there === undefined ? "no release" : describeRelease(there);
    return fail("overtaken", `${client.label} has ${has} in its other slot, not ${describeRelease(plan.to)}`, {
      hint: "somebody else upgrades it too: cctl audit ADDR says who",
    });
  }
  if (wish.bundle !== undefined) say(context, client, `${describeRelease(plan.to)} is staged`);
  return ok(undefined);
}

/** Ends well only when the node keeps to the release that was agreed to. */
export async function boot(context: Context, { client, plan }: Planned, wish: Wish): Promise<Result<void, AppError>> {
  say(context, client, `reboots into ${describeRelease(plan.to)}`);
  const request = { kind: "upgrade", path: `/v1/upgrade/${wish.way}`, body: wish.trial } as const;
  const tried = await runOperation(context, client, request, patienceMs(wish));
  if (!tried.ok && tried.error.code === "rolled-back") {
    return fail("rolled-back", `${client.label} is back on ${describeRelease(plan.from)}`, { cause: tried.error });
  }
  if (!tried.ok) return tried;
  const status = await readUpgrade(client);
  if (!status.ok) return status;
  const { running } = status.value;
  if (running.digest !== plan.to.digest) {
    return fail("overtaken", `${client.label} runs ${describeRelease(running)}, not ${describeRelease(plan.to)}`, {
      hint: "cctl operations ADDR and cctl audit ADDR say how that came",
    });
  }
  say(context, client, `runs ${describeRelease(running)}, marked good`);
  return ok(undefined);
}
