/** The dialogue for `r`. It shows the plan for the previous document, then applies it like any other document. */
import type { ApplyAnswer } from "../../api/wire.ts";
import { type Lines, NOTHING_CHANGED_MESSAGE, confirm, describeFailedChange, formatForTerminal } from "./dialogue.ts";
import { type ApiDialogue, callApi, queryApi } from "./request.ts";

const HOW_TO_CHECK = "press c on the status screen to check whether the node matches its document";

/** This many plan lines fill one screen together with the header and the prompt. */
const MAX_PLAN_LINES = 16;

export function* startPreviousDocumentDialogue(name: string): ApiDialogue {
  const previous = yield* queryApi({ method: "GET", path: "/v1/config/previous" }, "loading the previous document");
  const body = { document: previous.document };
  const plan = yield* queryApi({ method: "POST", path: "/v1/config?dryRun=true", body }, "planning");
  const head = `previous document: applied ${previous.at} by ${previous.by}`;
  if (plan.status === "unchanged")
    return [head, "the node already runs the same configuration", NOTHING_CHANGED_MESSAGE];
  yield* confirm(name, head, ...describePlan(plan));
  // The ETag makes the apply fail if someone else has applied a document since the plan was shown.
  const condition = plan.etag === undefined ? {} : { ifMatch: plan.etag };
  const applied = yield* callApi({ method: "POST", path: "/v1/config", body, isLong: true, ...condition });
  if (!applied.ok) return describeFailedChange(applied, HOW_TO_CHECK);
  const { status } = applied.json;
  return [status === undefined ? "still applying; progress is shown on this console" : `done: ${status}`];
}

function describePlan(plan: ApplyAnswer): Lines {
  const changes = formatForTerminal([
    ...plan.fields.map(({ path, class: kind, old, new: wanted }) =>
      old === undefined
        ? `  + ${path} (${kind})`
        : wanted === undefined
          ? `  - ${path} (${kind})`
          : `  ~ ${path} (${kind})`,
    ),
    plan.restarted.length === 0 ? "  restarts nothing" : `  restarts ${plan.restarted.join(", ")}`,
    ...plan.consequences.map((line) => `  ${line}`),
  ]);
  const omittedLines = changes.length - MAX_PLAN_LINES;
  return omittedLines > 0 ? [...changes.slice(0, MAX_PLAN_LINES), `  and ${omittedLines} more lines`] : changes;
}
