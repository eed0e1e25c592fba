/**
 * Pure state machine for the console key `s`, which lets the operator set the clock of a machine that has no NTP server
 * and no clock battery.
 */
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
import type { ApiRequest, ResponseTo } from "./request.ts";

export type SetTimeDialogueState = { readonly name: string } & (
  | { readonly at: "looking" }
  | { readonly at: "time"; readonly now: string }
  | { readonly at: "confirm"; readonly now: string; readonly time: string }
  | { readonly at: "sent" }
);

type SetTimeRequest = ApiRequest<"getTime" | "setTime">;
type SetTimeResponse = ResponseTo<SetTimeRequest>;

export type SetTimeDialogueStep = DialogueStep<SetTimeDialogueState, SetTimeRequest>;

const HOW_TO_CHECK = "press s on the status screen to read the clock";

export const startSetTimeDialogue = (name: string): SetTimeDialogueStep => ({
  state: { at: "looking", name },
  lines: ["reading the clock"],
  request: { method: "GET", path: "/v1/time" },
});

export function advanceSetTimeDialogue(
  state: SetTimeDialogueState,
  input: DialogueInput<SetTimeResponse>,
): SetTimeDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  const { name } = state;
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "time": {
      const time = input.kind === "text" ? parseTypedTime(input.text) : undefined;
      if (time === undefined) return promptForTime(name, state.now);
      return {
        state: { at: "confirm", name, now: state.now, time },
        lines: formatForTerminal([
          `this will set the clock from ${formatUtcMinute(state.now)} to ${formatUtcMinute(time)}`,
          formatConfirmationPrompt(name),
          "(or q to go back)",
        ]),
      };
    }
    case "confirm":
      if (!matchesTypedPhrase(input, name)) return endDialogueAfterMismatch(name);
      return {
        state: { at: "sent", name },
        lines: ["setting the clock"],
        request: { method: "POST", path: "/v1/time", body: { time: state.time } },
      };
  }
}

function handleResponse(
  state: SetTimeDialogueState,
  response: DialogueRequestResult<SetTimeResponse>,
): SetTimeDialogueStep {
  if (!response.ok && state.at === "sent" && response.isOperationStarted === true)
    return endDialogueAfterFailure(response, HOW_TO_CHECK);
  if (!response.ok) return endDialogue(...response.lines);
  const { now, synchronized, latest } = response.json;
  if (state.at === "sent") return endDialogue(`the clock is now ${formatUtcMinute(now)}`);
  if (!synchronized) return promptForTime(state.name, now);
  const synchronizedMessage = `the clock is synchronized by NTP and reads ${formatUtcMinute(now)}`;
  if (latest === undefined) return endDialogue(synchronizedMessage, NOTHING_CHANGED_MESSAGE);
  return {
    state: { at: "confirm", name: state.name, now, time: now },
    lines: formatForTerminal([
      `${synchronizedMessage}; certificates are checked against ${formatUtcMinute(latest)}, a time that was confirmed earlier`,
      "if the confirmed time was wrong, discard it and use the clock again:",
      formatConfirmationPrompt(state.name),
      "(or q to go back)",
    ]),
  };
}

const promptForTime = (name: string, now: string): SetTimeDialogueStep => ({
  state: { at: "time", name, now },
  lines: formatForTerminal([
    `the clock reads ${formatUtcMinute(now)} and is not synchronized by NTP`,
    "type the correct time in UTC, such as 2026-01-31 12:00 (or q to go back):",
  ]),
});

/** Returns the typed time as an ISO string, or undefined if the format is wrong or the date does not exist. */
function parseTypedTime(text: string): string | undefined {
  const [, day, time] = /^(\d{4}-\d{2}-\d{2})[T ]+(\d{2}:\d{2}(?::\d{2})?) *(?:Z|UTC)?$/i.exec(text) ?? [];
  const at = new Date(`${day}T${time}Z`);
  if (Number.isNaN(at.getTime())) return undefined;
  const iso = at.toISOString();
  return iso.startsWith(day ?? "") ? iso : undefined;
}

const formatUtcMinute = (iso: string): string => `${iso.slice(0, 16).replace("T", " ")} UTC`;
