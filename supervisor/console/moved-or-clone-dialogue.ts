/**
 * Pure state machine for the console key `b`. When a node is held back because its disk last ran in another machine,
 * the operator states whether the disk was moved or cloned.
 */
import type { DialogueInput, DialogueStep } from "./dialogue.ts";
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
    `the disk of ${name} last ran in a different machine; was it moved or cloned?`,
    "  m  moved: this is the original node, and it runs nowhere else",
    "  c  clone: reset it to a new machine, and keep its data disks",
    "  w  clone: reset it to a new machine, and wipe its data disks",
    "m, c, w, or q to go back:",
  ]),
});

const HOW_TO_CHECK = "wait a minute; if the machine does not reboot, check the status screen";

const SUCCESS_MESSAGES = {
  moved: "the move is recorded; the node reboots and starts k0s and the overlay",
  clone: "the clone is being reset; it reboots unclaimed and shows a new claim code",
} as const;

export function advanceMovedOrCloneDialogue(
  state: MovedOrCloneDialogueState,
  input: DialogueInput,
): MovedOrCloneDialogueStep {
  if (state.at === "sent") {
    if (input.kind !== "answer") return { state, lines: [] };
    const { answer } = input;
    if (answer.ok) return endDialogue(SUCCESS_MESSAGES[state.request.is]);
    // A failure without the API may leave the decision recorded, so this dialogue never claims that nothing changed.
    return answer.isOperationStarted === true
      ? endDialogueAfterFailure(answer, HOW_TO_CHECK)
      : endDialogue(...answer.lines);
  }
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  if (state.at === "choice") return handleChoice(state.name, input.kind === "text" ? input.text.toLowerCase() : "");
  const { words, request } = state;
  if (!matchesTypedPhrase(input, words)) return endDialogueAfterMismatch(words);
  return { state: { at: "sent", request }, lines: ["sending the request"], request };
}

function handleChoice(name: string, key: string): MovedOrCloneDialogueStep {
  if (key === "m") {
    const warning = `this will reboot the machine as ${name}; no other machine may ever run a copy of its disk`;
    return promptForConfirmation(`moved ${name}`, { is: "moved" }, [warning]);
  }
  if (key !== "c" && key !== "w") return startMovedOrCloneDialogue(name);
  const isWipingDisks = key === "w";
  return promptForConfirmation(
    `${isWipingDisks ? "wipe" : "erase"} clone ${name}`,
    { is: "clone", name, isWipingDisks },
    [
      "this will erase the k0s data, document, claim, keys and machine ID on this machine; the cluster is not notified",
      isWipingDisks
        ? "the data disks are wiped, including any shared with the original node"
        : "the data disks are kept; a disk that was mounted at /var/lib/k0s still holds the original node's keys and must be wiped",
    ],
  );
}

const promptForConfirmation = (
  words: string,
  request: MovedOrCloneDecision,
  lines: readonly string[],
): MovedOrCloneDialogueStep => ({
  state: { at: "confirm", words, request },
  lines: formatForTerminal([...lines, formatConfirmationPrompt(words), "(or q to go back)"]),
});
