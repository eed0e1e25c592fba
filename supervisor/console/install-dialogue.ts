/**
 * Pure state machine for the console key `i` on a live system. The operator picks a disk and, if the release supports
 * it, a mirror disk and encryption, sees what will be lost, and types a confirmation phrase.
 */
import type { InstallBody, InstallOffer, InstallOffersAnswer } from "../../api/wire.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { formatSize } from "../../lib/core/size.ts";
import { TERMINAL_COLUMNS, toPrintableAscii, wrapConsoleLine } from "./frame.ts";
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
import { parseTypedRecoveryKey, promptForHiddenKey } from "./recovery-key-dialogue.ts";
import type { ApiRequest, ResponseTo } from "./request.ts";

interface ChosenDisks {
  readonly disk: InstallOffer;
  readonly mirror?: InstallOffer;
  /** The other disks with data that the live system's document allows the first boot to erase. */
  readonly dataDisks?: readonly InstallOffer[];
}

interface DiskList {
  readonly offers: InstallOffersAnswer;
  readonly page: number;
  readonly newKey: Secret;
}

/** `newKey` becomes the recovery key if the system is encrypted. `savedKey` is that key once it has been typed back. */
export type InstallDialogueState =
  | { readonly at: "looking"; readonly newKey: Secret }
  | ({ readonly at: "disk" } & DiskList)
  | ({ readonly at: "mirror"; readonly disk: InstallOffer } & DiskList)
  | { readonly at: "encrypt" | "key"; readonly disks: ChosenDisks; readonly newKey: Secret }
  | ({ readonly at: "confirm"; readonly savedKey?: Secret } & ChosenDisks)
  | { readonly at: "key-sent" | "key-held"; readonly body: InstallBody; readonly key: Secret }
  | { readonly at: "sent" };

type InstallRequest = ApiRequest<"listInstallOffers" | "setRecoveryKey" | "install">;
type InstallResponse = ResponseTo<InstallRequest>;

export type InstallDialogueStep = DialogueStep<InstallDialogueState, InstallRequest>;

/** Each disk takes up to three lines, so this many fill one screen together with the header and the prompt. */
const DISKS_PER_PAGE = 6;

const HOW_TO_CHECK = "check on the status screen whether the installation has started";

export const startInstallDialogue = (newKey: Secret): InstallDialogueStep => ({
  state: { at: "looking", newKey },
  lines: ["scanning the disks"],
  request: { method: "GET", path: "/v1/install" },
});

export function advanceInstallDialogue(
  state: InstallDialogueState,
  input: DialogueInput<InstallResponse>,
): InstallDialogueStep {
  if (input.kind === "answer") return handleResponse(state, input.answer);
  if (isCancelInput(input)) return endDialogue(NOTHING_CHANGED_MESSAGE);
  switch (state.at) {
    case "looking":
    case "key-sent":
    case "sent":
      return { state, lines: [] };
    case "disk":
    case "mirror":
      return handleDiskChoice(state, input);
    case "encrypt":
      if (matchesTypedPhrase(input, "encrypt")) return showRecoveryKey(state.disks, state.newKey);
      return matchesTypedPhrase(input, "plain")
        ? promptForConfirmation({ at: "confirm", ...state.disks })
        : promptForEncryption(state.disks, state.newKey);
    case "key":
      return checkTypedKey(state.disks, state.newKey, input);
    case "confirm": {
      const words = installConfirmationPhrase(state);
      if (!matchesTypedPhrase(input, words)) return endDialogueAfterMismatch(words);
      const body = buildInstallBody(state);
      return state.savedKey === undefined ? sendInstallRequest(body) : sendRecoveryKey(body, state.savedKey);
    }
    case "key-held":
      return matchesTypedPhrase(input, "replace")
        ? sendRecoveryKey(state.body, state.key, { replaceHeld: true })
        : endDialogue(NOTHING_CHANGED_MESSAGE);
  }
}

const sendRecoveryKey = (
  body: InstallBody,
  key: Secret,
  consent: { readonly replaceHeld?: true } = {},
): InstallDialogueStep => ({
  state: { at: "key-sent", body, key },
  lines: ["setting the recovery key"],
  request: { method: "PUT", path: "/v1/encryption/recovery-key", body: { recoveryKey: key.reveal(), ...consent } },
});

const sendInstallRequest = (body: InstallBody): InstallDialogueStep => ({
  state: { at: "sent" },
  lines: ["sending the request"],
  request: { method: "POST", path: "/v1/install", body },
});

/** If the document needs encryption that the machine cannot provide, the API refuses the installation and says why. */
function continueWithDisks({ offers, newKey }: DiskList, chosen: ChosenDisks): InstallDialogueStep {
  const others = offers.disks.filter((offer) => offer !== chosen.disk && offer !== chosen.mirror);
  const disks = { ...chosen, dataDisks: others.filter(({ isWipedByDocument }) => isWipedByDocument) };
  if (offers.canEncrypt !== true) return promptForConfirmation({ at: "confirm", ...disks });
  return offers.mustEncrypt === true ? showRecoveryKey(disks, newKey) : promptForEncryption(disks, newKey);
}

const promptForEncryption = (disks: ChosenDisks, newKey: Secret): InstallDialogueStep => ({
  state: { at: "encrypt", disks, newKey },
  lines: [
    "encrypt the system's state and data? this cannot be changed later",
    "  encrypt  the TPM unlocks them at boot; you must keep a recovery key",
    "  plain    anyone who has the disk can read them",
    "type encrypt or plain, or q to go back:",
  ],
});

const showRecoveryKey = (disks: ChosenDisks, newKey: Secret, problem: readonly string[] = []): InstallDialogueStep => ({
  ...promptForHiddenKey({ at: "key", disks, newKey } as const, [
    "this is the node's recovery key; it cannot be shown again later:",
    `  ${newKey.reveal()}`,
    "you need it when the TPM refuses to unlock the node, and to use this console",
    "store it away from the machine, then type it back from your copy",
    ...problem,
  ]),
  showsSecret: true,
});

function checkTypedKey(disks: ChosenDisks, newKey: Secret, input: DialogueInput): InstallDialogueStep {
  const typed = parseTypedRecoveryKey(input);
  if (!typed.ok) return showRecoveryKey(disks, newKey, typed.error);
  return typed.value.reveal() === newKey.reveal()
    ? promptForConfirmation({ at: "confirm", ...disks, savedKey: newKey })
    : showRecoveryKey(disks, newKey, ["the input does not match the recovery key; check your copy"]);
}

function handleResponse(
  state: InstallDialogueState,
  response: DialogueRequestResult<InstallResponse>,
): InstallDialogueStep {
  if (!response.ok && response.reason === "recovery-key-held" && state.at === "key-sent") {
    const lines = [
      "this machine already holds a recovery key, from a client or an earlier attempt",
      "if you replace it with yours, that key will not unlock the node",
      "type replace, or q to go back:",
    ];
    return { state: { ...state, at: "key-held" }, lines };
  }
  if (!response.ok) return endDialogueAfterFailure(response, state.at === "sent" ? HOW_TO_CHECK : undefined);
  if (state.at === "sent") return endDialogue("installation started; progress is shown on this console");
  if (state.at === "key-sent") return sendInstallRequest(state.body);
  if (state.at !== "looking" || response.method !== "GET") return { state, lines: [] };
  const offers = response.json;
  if (offers.disks.length === 0)
    return endDialogue(
      `no disks found${offers.hiddenDisks === undefined ? "" : `: ${offers.hiddenDisks}`}`,
      NOTHING_CHANGED_MESSAGE,
    );
  return listDisks({ at: "disk", offers, page: 0, newKey: state.newKey });
}

type DiskChoiceState = InstallDialogueState & { readonly at: "disk" | "mirror" };

function handleDiskChoice(state: DiskChoiceState, input: DialogueInput): InstallDialogueStep {
  const { disks } = state.offers;
  const text = input.kind === "text" ? input.text.toLowerCase() : "";
  if (text === "m" && disks.length > DISKS_PER_PAGE) {
    return listDisks({ ...state, page: (state.page + 1) * DISKS_PER_PAGE < disks.length ? state.page + 1 : 0 });
  }
  if (text === "-" && state.at === "mirror") return continueWithDisks(state, { disk: state.disk });
  const offer = /^[1-9]\d{0,3}$/.test(text) ? disks[Number(text) - 1] : undefined;
  if (offer === undefined) return listDisks(state, "invalid choice; type a number from the list");
  if (!offer.isAccepted || offer.ref === undefined)
    return listDisks(state, `disk ${text} cannot be used: ${offer.reason}`);
  if (state.at === "disk") {
    if (state.offers.canMirror) return listDisks({ ...state, at: "mirror", page: 0, disk: offer });
    return continueWithDisks(state, { disk: offer });
  }
  if (offer.path === state.disk.path)
    return listDisks(state, "that is the first disk; choose a different one, or - for no mirror");
  return continueWithDisks(state, { disk: state.disk, mirror: offer });
}

function listDisks(state: DiskChoiceState, errorLine?: string): InstallDialogueStep {
  const { disks } = state.offers;
  const from = state.page * DISKS_PER_PAGE;
  const page = disks.slice(from, from + DISKS_PER_PAGE);
  const head = state.at === "disk" ? "install Corium; disks in this machine:" : "mirror the system on a second disk:";
  const foot = state.at === "disk" ? "number of the disk to install on" : "number of the second disk, - for none";
  return {
    state,
    lines: [
      ...formatForTerminal([head]),
      ...page.flatMap((disk, at) => offerLines(disk, from + at + 1)),
      ...formatForTerminal([
        ...(errorLine === undefined ? [] : [errorLine]),
        `${foot}${disks.length > DISKS_PER_PAGE ? `, m for more (${disks.length} disks)` : ""}, q to go back:`,
      ]),
    ],
  };
}

/** Describes a disk on one line. The size is given in bytes, because two disks sold as `4 TB` can differ in size. */
export const describeInstallDisk = ({ path, sizeBytes, model, serial, wwn }: InstallOffer): string =>
  [
    `${path}  ${sizeBytes} bytes (${formatSize(sizeBytes)})`,
    ...(model === undefined ? [] : [model]),
    ...(serial === undefined ? (wwn === undefined ? ["no serial"] : [`wwn ${wwn}`]) : [`serial ${serial}`]),
  ].join("  ");

function offerLines(offer: InstallOffer, number: number): readonly string[] {
  const description = offer.isAccepted ? describeDiskContents(offer) : `cannot be used: ${offer.reason}`;
  return [
    ...wrapAndTruncate(`${String(number).padStart(2)}  ${describeInstallDisk(offer)}`, 1),
    ...wrapAndTruncate(description, 2, "    "),
  ];
}

function describeDiskContents({ consent, content }: InstallOffer): string {
  switch (consent) {
    case "none":
      return content === "" ? "blank" : `interrupted installation, will be resumed: ${content}`;
    case "wipe":
      return `holds data, which will be lost: ${content === "" ? "in use by an idle array or mapping" : content}`;
    case "wipe-own":
      return "holds a Corium installation, which will be lost with all its data";
  }
}

function wrapAndTruncate(text: string, maxLines: number, indent = ""): readonly string[] {
  const lines = wrapConsoleLine(toPrintableAscii(text), TERMINAL_COLUMNS - indent.length).map(
    (line) => `${indent}${line}`,
  );
  return lines.length <= maxLines
    ? lines
    : [...lines.slice(0, maxLines - 1), `${(lines[maxLines - 1] ?? "").slice(0, 77)}...`];
}

function promptForConfirmation(state: InstallDialogueState & { readonly at: "confirm" }): InstallDialogueStep {
  const disks = [state.disk, ...(state.mirror === undefined ? [] : [state.mirror])];
  const { dataDisks = [] } = state;
  const lost = disks.filter(({ consent }) => consent !== "none");
  return {
    state,
    lines: formatForTerminal([
      `install Corium on ${disks.length === 1 ? "this disk" : "these two disks as a mirror"}:`,
      ...disks.map((disk) => `  ${describeInstallDisk(disk)}`),
      ...(lost.length + dataDisks.length === 0 ? ["no data will be lost"] : []),
      ...(lost.length === 0 ? [] : ["all of this data will be lost:"]),
      ...lost.map((disk) => `  ${disk.path}: ${describeDiskContents(disk)}`),
      ...(dataDisks.length === 0 ? [] : ["this machine's document lets the first boot erase these disks:"]),
      ...dataDisks.map((disk) => `  ${describeInstallDisk(disk)}: ${disk.content}`),
      ...(state.savedKey === undefined ? [] : ["the system's state and data will be encrypted"]),
      "the machine then reboots into the installed system",
      formatConfirmationPrompt(installConfirmationPhrase(state)),
      "(or q to go back)",
    ]),
  };
}

/**
 * Returns the phrase that confirms an installation: the document's own word for the data loss (`wipe` or `wipe-own`),
 * then the serial or WWN printed on each disk.
 */
export function installConfirmationPhrase({ disk, mirror, dataDisks = [] }: ChosenDisks): string {
  const disks = [disk, ...(mirror === undefined ? [] : [mirror])];
  const names = disks.map(({ serial, wwn, path }) => serial ?? wwn ?? path.replace(/^\/dev\//, ""));
  const verb = disks.some(({ consent }) => consent === "wipe-own")
    ? ["wipe-own"]
    : dataDisks.length > 0 || disks.some(({ consent }) => consent === "wipe")
      ? ["wipe"]
      : [];
  return [...verb, ...names].join(" ").replace(/\s+/g, " ");
}

function buildInstallBody({
  disk,
  mirror,
  dataDisks = [],
  savedKey,
}: InstallDialogueState & { readonly at: "confirm" }): InstallBody {
  const consents = [disk.consent, mirror?.consent];
  const isWipe = consents.some((consent) => consent === "wipe" || consent === "wipe-own");
  const confirmations = [disk, mirror, ...dataDisks].flatMap((offer) => offer?.confirmation ?? []);
  return {
    // Only a disk with a `ref` can be chosen, so the fallback is never used.
    disk: disk.ref ?? disk.path,
    ...(mirror === undefined ? {} : { mirror: mirror.ref ?? mirror.path }),
    ...(savedKey === undefined ? {} : { encrypt: "tpm2" }),
    ...(isWipe ? { wipe: true } : {}),
    ...(consents.includes("wipe-own") ? { wipeOwn: true } : {}),
    ...(confirmations.length === 0 ? {} : { confirmations }),
  };
}
