/** The menu of a locked node, and the dialogues of its keys. */
import type { UnlockSystemAnswer } from "../../api/encryption.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { promptForHiddenKey } from "./recovery-key-dialogue.ts";
import {
  type Dialogue,
  type Lines,
  type LocalResponse,
  type LocalSender,
  NOTHING_CHANGED_MESSAGE,
  confirm,
  formatForTerminal,
  prompt,
  promptUntil,
  send,
  typedText,
  waitToBeStopped,
} from "./dialogue.ts";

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

const execute: LocalSender<LockedRequest, LockedResponse> = send;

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
    ...formatForTerminal([
      "Corium: this node is locked",
      `name: ${name}`,
      "health: locked: the node needs its recovery key to start",
    ]),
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

/** Returns the dialogue that belongs to a key of the menu, or undefined if there is none. */
export function startLockedDialogue(key: string, view: LockedNodeView): Dialogue<LockedRequest> | undefined {
  if (key === "u") return unlock(view);
  if (key === "x") return erase(view);
  return key === "r" || key === "o" ? shutDown(view, key === "r") : undefined;
}

function* unlock({ hasTpm2 }: LockedNodeView): Dialogue<LockedRequest> {
  for (let problem: Lines = []; ;) {
    const key: Secret = yield* promptForHiddenKey(problem);
    const bindToTpm = hasTpm2 && (yield* promptForBinding());
    const unlocked = yield* execute({ do: "unlock", key, bindToTpm }, "unlocking");
    if (unlocked.ok) return yield* leave("resume", ...describeUnlock(unlocked.json));
    problem = unlocked.lines;
  }
}

function* promptForBinding(): Dialogue<never, boolean> {
  const lines = [
    "one more question before the key is checked:",
    "bind the node to the TPM again, so that it boots without the key?",
    "  bind  if you know what changed, such as a firmware update or a new board",
    "  skip  if you do not, or if the change is temporary, such as Secure Boot",
    "        being off; binding trusts the machine as it is now",
    "type bind or skip, or q to go back:",
  ];
  const text = typedText(yield* prompt({ lines }));
  return parseBinding(text) ?? (yield* promptUntil(["expected bind or skip, in lower case", ...lines], parseBinding));
}

const parseBinding = (text: string): boolean | undefined =>
  text === "bind" || text === "skip" ? text === "bind" : undefined;

const describeUnlock = ({ isBoundToTpm, problem }: UnlockSystemAnswer): Lines => [
  ...(problem === undefined ? [] : `warning: ${problem}`.split("\n")),
  isBoundToTpm
    ? "bound to the TPM: the next boot needs no key"
    : "not bound to the TPM again: the next boot may need the recovery key",
  "unlocked; the node is starting",
];

function* erase(view: LockedNodeView): Dialogue<LockedRequest> {
  if (!view.hasTpm2)
    return [
      "cannot erase the node: no TPM 2 was found to bind the new partitions to",
      "enable the TPM in the firmware setup, or install again from boot media",
      NOTHING_CHANGED_MESSAGE,
    ];
  const name = shortName(view);
  yield* confirm(
    `erase ${name}`,
    `this will ERASE ${name}: its k0s data, documents, keys and claim`,
    "the recovery key cannot bring them back; the installed system is kept",
    "data disks are not wiped, because a locked node cannot tell which are its own",
  );
  return yield* leave("erase", "rebooting to erase the node");
}

function* shutDown(view: LockedNodeView, isReboot: boolean): Dialogue<LockedRequest> {
  yield* confirm(shortName(view), `this will ${isReboot ? "reboot" : "power off"} the machine`);
  return yield* isReboot ? leave("reboot", "rebooting") : leave("poweroff", "powering off");
}

function* leave(action: LeavingAction, ...lines: Lines): Dialogue<LockedRequest> {
  const response = yield* execute({ do: action }, ...lines);
  return response.ok ? yield* waitToBeStopped() : response.lines;
}
