/**
 * Pure state machine for two console dialogues: `t` retries a failed installation or bootstrap, and `p` reboots or
 * shuts down the machine.
 */
import type { OperationsAnswer } from "../../api/wire.ts";
import type { DialogueInput, DialogueStep } from "./dialogue.ts";
import {
  formatTypePrompt,
  isCancelInput,
  matchesTypedPhrase,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  formatForTerminal,
} from "./dialogue.ts";
import type { ConsoleApiRequest } from "./request.ts";

export type PowerOrRetryDialogueState = { readonly name: string } & (
  | { readonly at: "looking" }
  | { readonly at: "power" }
  | { readonly at: "retry"; readonly id: string }
  | { readonly at: "confirm"; readonly words: string; readonly path: string; readonly done: string }
  | { readonly at: "sent"; readonly done: string }
);

export type PowerOrRetryDialogueStep = DialogueStep<PowerOrRetryDialogueState, ConsoleApiRequest>;

export const startPowerDialogue = (name: string): PowerOrRetryDialogueStep => ({
  state: { at: "power", name },
  lines: ["power:", "  r  restart the machine", "  s  switch it off", "r, s, or q to go back:"],
});

export const startRetryDialogue = (name: string): PowerOrRetryDialogueStep => ({
  state: { at: "looking", name },
  lines: ["looking at the operations"],
  request: { method: "GET", path: "/v1/operations" },
});

export function advancePowerOrRetryDialogue(
  state: PowerOrRetryDialogueState,
  input: DialogueInput,
): PowerOrRetryDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input);
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  const text = input.kind === "text" ? input.text.toLowerCase() : "";
  const { name } = state;
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "power":
      if (text === "r") {
        return promptForConfirmation(name, name, "restart the machine", "/v1/lifecycle/reboot", "the machine restarts");
      }
      if (text === "s") {
        return promptForConfirmation(
          name,
          name,
          "switch the machine off",
          "/v1/lifecycle/shutdown",
          "the machine is switched off",
        );
      }
      return startPowerDialogue(name);
    case "retry": {
      const path = `/v1/operations/${encodeURIComponent(state.id)}/retry`;
      const done = "it goes on; its steps are shown here";
      if (text === "r") return promptForConfirmation(name, name, "go on where it failed", path, done);
      if (text === "w") {
        const effect = "go on, and lose what this node made before wherever its document says wipe: true";
        return promptForConfirmation(name, `wipe-own ${name}`, effect, `${path}?wipeOwn=true`, done);
      }
      return promptForRetry(name, state.id, []);
    }
    case "confirm":
      if (!matchesTypedPhrase(input, state.words))
        return endDialogue(`that is not ${state.words}`, NOTHING_CHANGED_MESSAGE);
      return {
        state: { at: "sent", name, done: state.done },
        lines: ["asking the node"],
        request: { method: "POST", path: state.path },
      };
  }
}

function handleResponse(
  state: PowerOrRetryDialogueState,
  { answer }: DialogueInput & { readonly kind: "answer" },
): PowerOrRetryDialogueStep {
  if (!answer.ok) return endDialogue(...answer.lines, NOTHING_CHANGED_MESSAGE);
  if (state.at === "sent") return endDialogue(state.done);
  if (state.at !== "looking") return { state, lines: [] };
  const { operations } = answer.json as OperationsAnswer;
  const newest = operations.find(({ kind }) => kind === "bootstrap" || kind === "install");
  if (newest?.phase !== "failed")
    return endDialogue("no installation and no bootstrap has failed", NOTHING_CHANGED_MESSAGE);
  return promptForRetry(state.name, newest.id, [
    `${newest.kind} ${newest.id} failed: ${firstLine(newest.failureReason)}`,
  ]);
}

const firstLine = (text = "no reason is recorded"): string => text.split("\n")[0] ?? "";

const promptForRetry = (name: string, id: string, lines: readonly string[]): PowerOrRetryDialogueStep => ({
  state: { at: "retry", name, id },
  lines: formatForTerminal([
    ...lines,
    "  r  go on where it failed",
    "  w  the same, and what this node made before may be lost where its document says wipe",
    "r, w, or q to go back:",
  ]),
});

const promptForConfirmation = (
  name: string,
  words: string,
  effect: string,
  path: string,
  done: string,
): PowerOrRetryDialogueStep => ({
  state: { at: "confirm", name, words, path, done },
  lines: formatForTerminal([`this will ${effect}`, formatTypePrompt(words), "(or q to go back)"]),
});
