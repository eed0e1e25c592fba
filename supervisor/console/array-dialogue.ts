/**
 * Pure state machine for the console key `a`. It shows what data may be lost, then starts a RAID array that could not
 * be started at boot.
 */
import type { StoppedArrayAnswer } from "../../api/wire.ts";
import type { DialogueRequestResult, DialogueInput, DialogueStep } from "./dialogue.ts";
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
import type { ApiRequest, ResponseTo } from "./request.ts";

export type ArrayStartDialogueState =
  | { readonly at: "looking" | "sent" }
  | { readonly at: "choosing"; readonly arrays: readonly StoppedArrayAnswer[] }
  | { readonly at: "confirm"; readonly array: StoppedArrayAnswer };

type ArrayStartRequest = ApiRequest<"listStoppedArrays" | "startArray">;
type ArrayStartResponse = ResponseTo<ArrayStartRequest>;

export type ArrayStartDialogueStep = DialogueStep<ArrayStartDialogueState, ArrayStartRequest>;

const HOW_TO_CHECK = "press a on the status screen to check whether the array is still stopped";

export const startRaidStartDialogue = (): ArrayStartDialogueStep => ({
  state: { at: "looking" },
  lines: ["checking for stopped RAID arrays"],
  request: { method: "GET", path: "/v1/arrays/stopped" },
});

export function advanceArrayDialogue(
  state: ArrayStartDialogueState,
  input: DialogueInput<ArrayStartResponse>,
): ArrayStartDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "choosing": {
      const array = state.arrays.find(({ name }) => matchesTypedPhrase(input, name));
      return array === undefined ? promptForArray(state.arrays) : explainRiskAndConfirm(array);
    }
    case "confirm": {
      const { name, confirmation } = state.array;
      if (!matchesTypedPhrase(input, `start ${name}`)) return endDialogueAfterMismatch(`start ${name}`);
      return {
        state: { at: "sent" },
        lines: ["starting the array"],
        request: { method: "POST", path: `/v1/arrays/${encodeURIComponent(name)}/start`, body: { confirmation } },
      };
    }
  }
}

function handleResponse(
  state: ArrayStartDialogueState,
  response: DialogueRequestResult<ArrayStartResponse>,
): ArrayStartDialogueStep {
  if (!response.ok && state.at === "sent" && response.isOperationStarted === true)
    return endDialogueAfterFailure(response, HOW_TO_CHECK);
  // A start that failed late may have left the array running.
  if (!response.ok) return endDialogue(...response.lines, ...(state.at === "sent" ? [] : [NOTHING_CHANGED_MESSAGE]));
  if (response.method === "POST") {
    const { message, next, problems } = response.json;
    return endDialogue(message, next, ...problems.map((text) => `warning: ${text}`));
  }
  const { arrays } = response.json;
  const [first] = arrays;
  if (first === undefined) return endDialogue("no RAID 5 or 6 array is waiting to be started", NOTHING_CHANGED_MESSAGE);
  return arrays.length === 1 ? explainRiskAndConfirm(first) : promptForArray(arrays);
}

const promptForArray = (arrays: readonly StoppedArrayAnswer[]): ArrayStartDialogueStep => ({
  state: { at: "choosing", arrays },
  lines: formatForTerminal([
    "stopped arrays:",
    ...arrays.map(({ name }) => `  ${name}`),
    "type the name of an array, or q to go back:",
  ]),
});

function explainRiskAndConfirm(array: StoppedArrayAnswer): ArrayStartDialogueStep {
  if (array.start === "impossible") return endDialogue(...array.explanation, NOTHING_CHANGED_MESSAGE);
  return {
    state: { at: "confirm", array },
    lines: formatForTerminal([
      ...array.explanation,
      formatConfirmationPrompt(`start ${array.name}`),
      "(or q to go back)",
    ]),
  };
}
