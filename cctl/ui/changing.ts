/** What the page changes of a node: a plan that it has shown is applied, and a change that waits is kept or taken back. */
import { ANY_TIME } from "../../config/load.ts";
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { checkDocument } from "../../supervisor/offline/check-document.ts";
import { waitingIn } from "../client/confirm.ts";
import { keep, refuseWhileWaiting, settledOperation, takeBack } from "../client/confirm.ts";
import type { Context } from "../cli/context.ts";
import { followOperation, runWrite } from "../client/follow.ts";
import { coloured } from "../output/printable.ts";
import { appliedText, guardedPaths, planText } from "../output/plan.ts";
import type { Applied, Calls, Plan } from "./model.ts";
import type { Visit } from "./reading.ts";
import { placeFindings } from "./views/findings.ts";
import { linesOf } from "./views/lines.ts";

type Changes = {
  readonly [Name in "plan" | "apply" | "keep" | "undo"]: (
    visit: Visit,
    asked: Calls[Name]["asks"],
  ) => Promise<Result<Calls[Name]["gets"], AppError>>;
};

/** The page names a plan by its id alone, so nothing can be applied but what was shown. */
interface Shown {
  readonly id: string;
  readonly body: ApplyBody;
  readonly answer: ApplyAnswer;
}

export function changes(): Changes {
  /** The last plan of each node. */
  const shown = new Map<string, Shown>();
  return {
    async plan({ context, client, seen }, { document, confirmWithin, ownsPatch }) {
      shown.delete(seen.address);
      const checked = checkDocument(document, { file: "document", nowMs: ANY_TIME });
      const findings = placeFindings(checked.findings, document);
      if (checked.document === undefined || hasErrors(checked.findings))
        return ok({ findings, listing: [], obstacle: "The document is not valid; nothing was sent." });
      const body = {
        document,
        ...(confirmWithin !== "" && { confirmWithin }),
        ...(ownsPatch && { acknowledge: true }),
      };
      const planned = await client.post("/v1/config?dryRun=true", body);
      if (!planned.ok) return planned;
      const answer = planned.value.json as ApplyAnswer;
      // Those that were found here too stand above it, with their lines.
      const warnings = answer.warnings.filter(
        ({ code, path }) => !checked.findings.some((own) => own.code === code && own.path === path),
      );
      const plan: Plan = { findings, listing: linesOf(planText({ ...answer, warnings }, client.label, coloured)) };
      if (answer.status === "unchanged") {
        const settled = await refuseWhileWaiting(client);
        return settled.ok ? ok(plan) : settled;
      }
      const guarded = guardedPaths(answer);
      if (guarded.length > 0 && confirmWithin === "")
        return ok({ ...plan, obstacle: `A change of ${guarded.join(", ")} could lock you out: ${CHOOSE_TIME}.` });
      const id = context.random.uuid();
      shown.set(seen.address, { id, body, answer });
      return ok({ ...plan, id });
    },
    async apply(visit, { plan: id, typed }) {
      const plan = shown.get(visit.seen.address);
      if (plan?.id !== id) return fail("no-plan", "this plan was used or replaced; nothing was changed: plan again");
      const meant = checkTyped(visit, typed);
      if (!meant.ok) return meant;
      shown.delete(visit.seen.address);
      return carryOut(visit, plan);
    },
    async keep(visit, { operation: id, typed }) {
      const meant = checkTyped(visit, typed);
      return meant.ok ? saidBy(visit.context, (context) => keep(context, { client: visit.client, id })) : meant;
    },
    undo: ({ context, client }, { operation: id }) => saidBy(context, (own) => takeBack(own, { client, id })),
  };
}

const CHOOSE_TIME = "choose a time to confirm within, and plan again";

function checkTyped({ seen: { name } }: Visit, typed: string): Result<void, AppError> {
  if (typed.trim().toLowerCase() === name.toLowerCase()) return ok(undefined);
  return fail("declined", `that is not the node's name, ${name}; nothing was changed`);
}

async function carryOut({ context, client }: Visit, { body, answer }: Shown): Promise<Result<Applied, AppError>> {
  const write = () => client.post("/v1/config", body, answer.etag === undefined ? {} : { "If-Match": answer.etag });
  const follow = body.confirmWithin === undefined ? followOperation : settledOperation;
  const done = await runWrite(context, client, { kind: "apply", write, follow });
  if (!done.ok) {
    return done.error.code === "needs-confirmation"
      ? fail(done.error.code, done.error.message, { hint: CHOOSE_TIME })
      : done;
  }
  const waits = waitingIn(done.value, answer)?.id;
  if (waits !== undefined) return ok({ said: "made: the node takes it back unless it is kept in time", waits });
  if (done.value.kind === "operation") return ok({ said: "the answer was lost; the operation has succeeded" });
  const applied = done.value.answer.json as ApplyAnswer;
  const outcome =
    applied.operation === undefined ? ok(undefined) : await followOperation(context, client, applied.operation);
  return outcome.ok ? ok({ said: appliedText(applied).trimEnd() }) : outcome;
}

/** What a command prints. */
async function saidBy(
  context: Context,
  run: (context: Context) => Promise<Result<number, AppError>>,
): Promise<Result<string, AppError>> {
  let said = "";
  const ran = await run({ ...context, io: { ...context.io, out: (text) => void (said += text) } });
  return ran.ok ? ok(said.trimEnd()) : ran;
}
