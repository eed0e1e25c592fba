/**
 * Pure state machine for the console key `r` on a node in service. It shows the plan for the previous document, then
 * applies it with the same checks as any other document.
 */
import type { ApplyAnswer, PreviousAnswer } from "../../api/wire.ts";
import type { DialogueInput, DialogueRequestResult, DialogueStep } from "./dialogue.ts";
import {
  formatConfirmationPrompt,
  isCancelInput,
  matchesTypedPhrase,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  endDialogueAfterMismatch,
  endDialogueAfterFailure,
  formatForTerminal,
} from "./dialogue.ts";
import type { ApiRequest, LongApiRequest, ResponseTo } from "./request.ts";

export type PreviousDocumentDialogueState = { readonly name: string } & (
  | { readonly at: "looking" }
  | { readonly at: "planning"; readonly previous: PreviousAnswer }
  | { readonly at: "confirm"; readonly previous: PreviousAnswer; readonly etag?: string }
  | { readonly at: "sent" }
);

type PreviousDocumentRequest = ApiRequest<"getPreviousConfig" | "applyConfig"> | LongApiRequest<"applyConfig">;
type PreviousDocumentResponse = ResponseTo<PreviousDocumentRequest>;

export type PreviousDocumentDialogueStep = DialogueStep<PreviousDocumentDialogueState, PreviousDocumentRequest>;

const HOW_TO_CHECK = "press c on the status screen to check whether the node matches its document";

/** This many plan lines fill one screen together with the header and the prompt. */
const MAX_PLAN_LINES = 16;

export const startPreviousDocumentDialogue = (name: string): PreviousDocumentDialogueStep => ({
  state: { at: "looking", name },
  lines: ["loading the previous document"],
  request: { method: "GET", path: "/v1/config/previous" },
});

export function advancePreviousDocumentDialogue(
  state: PreviousDocumentDialogueState,
  input: DialogueInput<PreviousDocumentResponse>,
): PreviousDocumentDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  if (state.at !== "confirm") return { state, lines: [] };
  const { name, previous, etag } = state;
  if (!matchesTypedPhrase(input, name)) return endDialogueAfterMismatch(name);
  return {
    state: { at: "sent", name },
    lines: ["sending the request"],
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

function handleResponse(
  state: PreviousDocumentDialogueState,
  response: DialogueRequestResult<PreviousDocumentResponse>,
): PreviousDocumentDialogueStep {
  if (!response.ok) return endDialogueAfterFailure(response, state.at === "sent" ? HOW_TO_CHECK : undefined);
  const { name } = state;
  if (response.method === "GET") {
    const previous = response.json;
    return {
      state: { at: "planning", name, previous },
      lines: ["planning"],
      request: { method: "POST", path: "/v1/config?dryRun=true", body: { document: previous.document } },
    };
  }
  if (response.isLong === true) {
    const { status } = response.json;
    return endDialogue(status === undefined ? "still applying; progress is shown on this console" : `done: ${status}`);
  }
  return state.at === "planning" ? promptForConfirmation(name, state.previous, response.json) : { state, lines: [] };
}

function promptForConfirmation(
  name: string,
  previous: PreviousAnswer,
  plan: ApplyAnswer,
): PreviousDocumentDialogueStep {
  const head = `previous document: applied ${previous.at} by ${previous.by}`;
  if (plan.status === "unchanged")
    return endDialogue(head, "the node already runs the same configuration", NOTHING_CHANGED_MESSAGE);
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
  const { etag } = plan;
  return {
    state: { at: "confirm", name, previous, ...(etag === undefined ? {} : { etag }) },
    lines: [
      ...formatForTerminal([head]),
      ...(omittedLines > 0 ? [...changes.slice(0, MAX_PLAN_LINES), `  and ${omittedLines} more lines`] : changes),
      ...formatForTerminal([formatConfirmationPrompt(name), "(or q to go back)"]),
    ],
  };
}
