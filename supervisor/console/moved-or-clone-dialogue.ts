/**
 * Pure state machine for the console key `b`. When a node is held back because its disk last ran in another machine,
 * the operator states whether the disk was moved or cloned.
 */
import type { DialogueInput, DialogueStep } from "./dialogue.ts";
import {
  formatTypePrompt,
  isCancelInput,
  matchesTypedPhrase,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  formatForTerminal,
} from "./dialogue.ts";

export type MovedOrCloneDecision =
  { readonly is: "moved" } | { readonly is: "clone"; readonly name: string; readonly isWipingDisks: boolean };

export type MovedOrCloneDialogueState =
  | { readonly at: "choice"; readonly name: string }
  | { readonly at: "confirm"; readonly words: string; readonly request: MovedOrCloneDecision }
  | { readonly at: "sent"; readonly request: MovedOrCloneDecision };

export type MovedOrCloneDialogueStep = DialogueStep<MovedOrCloneDialogueState, MovedOrCloneDecision>;

export const startMovedOrCloneDialogue = (name: string): MovedOrCloneDialogueStep => ({
  state: { at: "choice", name },
  lines: formatForTerminal([
    `the disk of ${name} ran on another board before:`,
    "  m  moved: this is the node itself, and it runs nowhere else",
    "  c  a clone: make it a new machine, and keep its data disks",
    "  w  a clone: make it a new machine, and wipe its data disks",
    "m, c, w, or q to go back:",
  ]),
});

const SUCCESS_MESSAGES = {
  moved: "this board is recorded; the node restarts with k0s and the overlay",
  clone: "the clone is reset; it restarts unclaimed, and shows a new code",
} as const;

export function advanceMovedOrCloneDialogue(
  state: MovedOrCloneDialogueState,
  input: DialogueInput,
): MovedOrCloneDialogueStep {
  if (state.at === "sent") {
    if (input.kind !== "answer") return { state, lines: [] };
    return input.answer.ok ? endDialogue(SUCCESS_MESSAGES[state.request.is]) : endDialogue(...input.answer.lines);
  }
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  if (state.at === "choice") return handleChoice(state.name, input.kind === "text" ? input.text.toLowerCase() : "");
  const { words, request } = state;
  if (!matchesTypedPhrase(input, words)) return endDialogue(`that is not ${words}`, NOTHING_CHANGED_MESSAGE);
  return { state: { at: "sent", request }, lines: ["asking the node"], request };
}

function handleChoice(name: string, key: string): MovedOrCloneDialogueStep {
  if (key === "m") {
    const warning = `this will restart the machine as ${name}; no other machine may ever run a copy of its disk`;
    return promptForConfirmation(`moved ${name}`, { is: "moved" }, [warning]);
  }
  if (key !== "c" && key !== "w") return startMovedOrCloneDialogue(name);
  const isWipingDisks = key === "w";
  return promptForConfirmation(
    `${isWipingDisks ? "wipe" : "erase"} clone ${name}`,
    { is: "clone", name, isWipingDisks },
    [
      "this will erase k0s with its data, the document, the claim, the keys and the machine id on this machine; the cluster is not told",
      isWipingDisks
        ? "its data disks are wiped, also those that it shares with the original"
        : "its data disks are kept; one that was mounted at /var/lib/k0s still holds the original's keys, and must be wiped",
    ],
  );
}

const promptForConfirmation = (
  words: string,
  request: MovedOrCloneDecision,
  lines: readonly string[],
): MovedOrCloneDialogueStep => ({
  state: { at: "confirm", words, request },
  lines: formatForTerminal([...lines, formatTypePrompt(words), "(or q to go back)"]),
});
