/** Renders the menu of a locked node, and holds the pure state machine for its actions. */
import type { UnlockSystemAnswer } from "../../api/encryption.ts";
import type { Secret } from "../../lib/core/secret.ts";
import {
  type DialogueInput,
  type DialogueRequestResult,
  type DialogueStep,
  type LocalResponse,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  endDialogueAfterMismatch,
  formatConfirmationPrompt,
  formatForTerminal,
  isCancelInput,
  matchesTypedPhrase,
} from "./dialogue.ts";
import { parseTypedRecoveryKey, promptForHiddenKey } from "./recovery-key-dialogue.ts";

/** What is known about a locked node. The name comes from the LUKS header, which anyone with the disk can change. */
export interface LockedNodeView {
  readonly name: string;
  readonly reason: string;
  readonly addresses: readonly string[];
  readonly hasUnlockApi: boolean;
  readonly hasTpm2: boolean;
}

type LeavingAction = "resume" | "erase" | "reboot" | "poweroff";

export type LockedRequest =
  { readonly do: "unlock"; readonly key: Secret; readonly bindToTpm: boolean } | { readonly do: LeavingAction };

export type LockedResponse = LocalResponse<"unlock", UnlockSystemAnswer> | LocalResponse<LeavingAction, unknown>;

export type LockedDialogueState =
  | { readonly at: "key"; readonly hasTpm2: boolean }
  | { readonly at: "bind"; readonly key: Secret }
  | { readonly at: "unlocking"; readonly hasTpm2: boolean }
  | { readonly at: "confirm"; readonly words: string; readonly request: LockedRequest; readonly done: string }
  /** Waits for systemd to stop the console. The menu reappears only if that does not happen. */
  | { readonly at: "leaving" };

export type LockedDialogueStep = DialogueStep<LockedDialogueState, LockedRequest>;

/** These limits keep the menu within 24 rows. */
const MAX_NAME_LENGTH = 63;
const MAX_REASON_ROWS = 4;
const MAX_ADDRESSES = 6;

const shortName = ({ name }: LockedNodeView): string => name.slice(0, MAX_NAME_LENGTH);

/** The name is not suggested, because the operator's store may give it to a node of another site. */
function suggestAddress({ addresses }: LockedNodeView): string {
  const [only, ...others] = addresses.flatMap((line) => /\s(\d+(?:\.\d+){3})(?:\/|$)/.exec(line)?.[1] ?? []);
  return only === undefined || others.length > 0 ? "ADDRESS" : only;
}

export function renderLockedMenu(view: LockedNodeView): readonly string[] {
  const name = shortName(view);
  const addresses = view.addresses.length === 0 ? ["none yet"] : view.addresses.slice(0, MAX_ADDRESSES);
  return [
    ...formatForTerminal(["Corium: this node is locked", `name: ${name}`]),
    ...formatForTerminal([`reason: ${view.reason}`]).slice(0, MAX_REASON_ROWS),
    ...formatForTerminal([
      ...addresses.map((address) => `address: ${address}`),
      view.hasUnlockApi
        ? `unlock it here, or run: cctl luks unlock-system ${suggestAddress(view)}`
        : "it can be unlocked only at this console",
      "  u  unlock: enter the recovery key",
      "  x  erase the node; needs no key",
      "  r  reboot the machine",
      "  o  power off the machine",
      "type a letter, then press Enter:",
    ]),
  ];
}

/** Returns the first step of the action that belongs to a key of the menu, or undefined if there is none. */
export function startLockedDialogue(key: string, view: LockedNodeView): LockedDialogueStep | undefined {
  const name = shortName(view);
  switch (key) {
    case "u":
      return promptForHiddenKey({ at: "key", hasTpm2: view.hasTpm2 }, []);
    case "x":
      if (!view.hasTpm2)
        return endDialogue(
          "cannot erase the node: no TPM 2 was found to bind the new partitions to",
          "enable the TPM in the firmware setup, or install again from boot media",
          NOTHING_CHANGED_MESSAGE,
        );
      return promptForConfirmation(`erase ${name}`, { do: "erase" }, "rebooting to erase the node", [
        `this will ERASE ${name}: its k0s data, documents, keys and claim`,
        "the recovery key cannot bring them back; the installed system is kept",
        "data disks are not wiped, because a locked node cannot tell which are its own",
      ]);
    case "r":
      return promptForConfirmation(name, { do: "reboot" }, "rebooting", ["this will reboot the machine"]);
    case "o":
      return promptForConfirmation(name, { do: "poweroff" }, "powering off", ["this will power off the machine"]);
    default:
      return undefined;
  }
}

export function advanceLockedDialogue(
  state: LockedDialogueState,
  input: DialogueInput<LockedResponse>,
): LockedDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (state.at === "leaving") return input.kind === "timeout" ? { lines: [] } : { state, lines: [] };
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  switch (state.at) {
    case "unlocking":
      return { state, lines: [] };
    case "key": {
      const key = parseTypedRecoveryKey(input);
      if (!key.ok) return promptForHiddenKey(state, key.error);
      return state.hasTpm2 ? promptForBinding(key.value) : unlock(key.value, false, false);
    }
    case "bind": {
      const bindToTpm = matchesTypedPhrase(input, "bind");
      return bindToTpm || matchesTypedPhrase(input, "skip")
        ? unlock(state.key, bindToTpm, true)
        : promptForBinding(state.key, ["expected bind or skip, in lower case"]);
    }
    case "confirm":
      if (!matchesTypedPhrase(input, state.words)) return endDialogueAfterMismatch(state.words);
      return { state: { at: "leaving" }, lines: [state.done], request: state.request };
  }
}

function handleResponse(
  state: LockedDialogueState,
  response: DialogueRequestResult<LockedResponse>,
): LockedDialogueStep {
  if (!response.ok) {
    return state.at === "unlocking"
      ? promptForHiddenKey({ at: "key", hasTpm2: state.hasTpm2 }, response.lines)
      : endDialogue(...response.lines);
  }
  if (response.do !== "unlock") return { state, lines: [] };
  const { isBoundToTpm, problem } = response.json;
  return {
    state: { at: "leaving" },
    lines: formatForTerminal([
      ...(problem === undefined ? [] : `warning: ${problem}`.split("\n")),
      isBoundToTpm
        ? "bound to the TPM: the next boot needs no key"
        : "not bound to the TPM again: the next boot may need the recovery key",
      "unlocked; the node is starting",
    ]),
    request: { do: "resume" },
  };
}

const promptForBinding = (key: Secret, problem: readonly string[] = []): LockedDialogueStep => ({
  state: { at: "bind", key },
  lines: [
    ...problem,
    "one more question before the key is checked:",
    "bind the node to the TPM again, so that it boots without the key?",
    "  bind  if you know what changed, such as a firmware update or a new board",
    "  skip  if you do not, or if the change is temporary, such as Secure Boot",
    "        being off; binding trusts the machine as it is now",
    "type bind or skip, or q to go back:",
  ],
});

const unlock = (key: Secret, bindToTpm: boolean, hasTpm2: boolean): LockedDialogueStep => ({
  state: { at: "unlocking", hasTpm2 },
  lines: ["unlocking"],
  request: { do: "unlock", key, bindToTpm },
});

const promptForConfirmation = (
  words: string,
  request: LockedRequest,
  done: string,
  lines: readonly string[],
): LockedDialogueStep => ({
  state: { at: "confirm", words, request, done },
  lines: formatForTerminal([...lines, formatConfirmationPrompt(words), "(or q to go back)"]),
});
