/**
 * Pure state machine for the console key `r` on a node in service. It shows the plan for the previous document, then
 * applies it with the same checks as any other document.
 */
import type { ApplyAnswer, PreviousAnswer } from "../../api/wire.ts";
import type { Input, Turn } from "./dialogue.ts";
import { ask, isCancel, isTyped, NOTHING_CHANGED, over, shown } from "./dialogue.ts";
import type { ApiRequest } from "./request.ts";

export type PreviousState = { readonly name: string } & (
  | { readonly at: "looking" }
  | { readonly at: "planning"; readonly previous: PreviousAnswer }
  | { readonly at: "confirm"; readonly previous: PreviousAnswer; readonly etag?: string }
  | { readonly at: "sent" }
);

export type PreviousTurn = Turn<PreviousState, ApiRequest>;

const OUTCOME_UNKNOWN_MESSAGE = "what came of it: c shows whether the node is what its document says";

/** This many plan lines fill one screen together with the header and the prompt. */
const MAX_PLAN_LINES = 16;

export const beginPrevious = (name: string): PreviousTurn => ({
  state: { at: "looking", name },
  lines: ["looking for the document before this one"],
  request: { method: "GET", path: "/v1/config/previous" },
});

export function stepPrevious(state: PreviousState, input: Input): PreviousTurn {
  if (input.kind === "answer") return handleResponse(state, input);
  if (isCancel(input)) return over(NOTHING_CHANGED);
  if (state.at !== "confirm") return { state, lines: [] };
  const { name, previous, etag } = state;
  if (!isTyped(input, name)) return over(`that is not ${name}`, NOTHING_CHANGED);
  return {
    state: { at: "sent", name },
    lines: ["asking the node"],
    request: {
      method: "POST",
      path: "/v1/config",
      body: { document: previous.document },
      isLong: true,
      // The ETag makes the apply fail if someone else has applied a document since the plan was shown.
      ...(etag === undefined ? {} : { ifMatch: etag }),
    },
  };
}

function handleResponse(state: PreviousState, { answer }: Input & { readonly kind: "answer" }): PreviousTurn {
  if (!answer.ok)
    return over(
      ...answer.lines,
      state.at === "sent" && answer.isBegun === true ? OUTCOME_UNKNOWN_MESSAGE : NOTHING_CHANGED,
    );
  const { name } = state;
  switch (state.at) {
    case "looking": {
      const previous = answer.json as PreviousAnswer;
      return {
        state: { at: "planning", name, previous },
        lines: ["planning"],
        request: { method: "POST", path: "/v1/config?dryRun=true", body: { document: previous.document } },
      };
    }
    case "planning":
      return promptForConfirmation(name, state.previous, answer.json as ApplyAnswer);
    case "confirm":
      return { state, lines: [] };
    case "sent": {
      const { status } = answer.json as Partial<ApplyAnswer>;
      return over(status === undefined ? "it goes on; its steps are shown here" : `done: ${status}`);
    }
  }
}

function promptForConfirmation(name: string, previous: PreviousAnswer, plan: ApplyAnswer): PreviousTurn {
  const head = `the document of ${previous.at}, given by ${previous.by}`;
  if (plan.status === "unchanged") return over(head, "it says what this node runs already", NOTHING_CHANGED);
  const changes = shown([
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
  const { etag } = plan;
  return {
    state: { at: "confirm", name, previous, ...(etag === undefined ? {} : { etag }) },
    lines: [
      ...shown([head]),
      ...(omittedLines > 0 ? [...changes.slice(0, MAX_PLAN_LINES), `  and ${omittedLines} lines more`] : changes),
      ...shown([ask(name), "(or q to go back)"]),
    ],
  };
}
