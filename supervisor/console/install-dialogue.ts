/** The dialogue for `i` on a live system. The operator picks the disks and the encryption, sees what will be lost, and confirms. */
import type { InstallBody, InstallOffer, InstallOffersAnswer } from "../../api/wire.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { formatSize } from "../../lib/core/size.ts";
import { TERMINAL_COLUMNS, toPrintableAscii, wrapConsoleLine } from "./frame.ts";
import { promptForHiddenKey } from "./recovery-key-dialogue.ts";
import {
  type Dialogue,
  type Lines,
  NOTHING_CHANGED_MESSAGE,
  confirm,
  describeFailedChange,
  endDialogue,
  prompt,
  promptUntil,
  typedText,
} from "./dialogue.ts";
import { type ApiDialogue, callApi, queryApi } from "./request.ts";

interface ChosenDisks {
  readonly disk: InstallOffer;
  readonly mirror?: InstallOffer | undefined;
  /** The other disks with data that the live system's document allows the first boot to erase. */
  readonly dataDisks?: readonly InstallOffer[];
}

/** Each disk takes up to three lines, so this many fill one screen together with the header and the prompt. */
const DISKS_PER_PAGE = 6;

const HOW_TO_CHECK = "check on the status screen whether the installation has started";

/** `newKey` becomes the recovery key if the system is encrypted. */
export function* startInstallDialogue(newKey: Secret): ApiDialogue {
  const offers = yield* queryApi({ method: "GET", path: "/v1/install" }, "scanning the disks");
  if (offers.disks.length === 0)
    return [
      `no disks found${offers.hiddenDisks === undefined ? "" : `: ${offers.hiddenDisks}`}`,
      NOTHING_CHANGED_MESSAGE,
    ];
  const disk = yield* promptForDisk(offers);
  const mirror = offers.canMirror ? yield* promptForDisk(offers, disk) : undefined;
  const dataDisks = offers.disks.filter((offer) => offer !== disk && offer !== mirror && offer.isWipedByDocument);
  const chosen = { disk, mirror, dataDisks };
  // If the document needs encryption that the machine cannot provide, the API refuses the installation and says why.
  const isEncrypted = offers.canEncrypt === true && (offers.mustEncrypt === true || (yield* promptForEncryption()));
  if (isEncrypted) yield* showRecoveryKey(newKey);
  yield* confirm(installConfirmationPhrase(chosen), ...describeInstallation(chosen, isEncrypted));
  if (isEncrypted) yield* sendRecoveryKey(newKey);
  const started = yield* callApi({ method: "POST", path: "/v1/install", body: buildInstallBody(chosen, isEncrypted) });
  return started.ok
    ? ["installation started; progress is shown on this console"]
    : describeFailedChange(started, HOW_TO_CHECK);
}

/** With `first`, it prompts for that disk's mirror, which the operator may decline. */
function promptForDisk(offers: InstallOffersAnswer): Dialogue<never, InstallOffer>;
function promptForDisk(offers: InstallOffersAnswer, first: InstallOffer): Dialogue<never, InstallOffer | undefined>;
function* promptForDisk(
  { disks }: InstallOffersAnswer,
  first?: InstallOffer,
): Dialogue<never, InstallOffer | undefined> {
  const head = first === undefined ? "install Corium; disks in this machine:" : "mirror the system on a second disk:";
  const foot = first === undefined ? "number of the disk to install on" : "number of the second disk, - for none";
  const more = disks.length > DISKS_PER_PAGE ? `, m for more (${disks.length} disks)` : "";
  let from = 0;
  let problem: Lines = [];
  for (;;) {
    const page = disks.slice(from, from + DISKS_PER_PAGE).flatMap((disk) => offerLines(disk, disks.indexOf(disk) + 1));
    const text: string = typedText(
      yield* prompt({ lines: [head, ...page, ...problem, `${foot}${more}, q to go back:`] }),
    );
    if (text === "-" && first !== undefined) return undefined;
    const offer = disks.find((_, at) => text === String(at + 1));
    problem = [];
    if (text.toLowerCase() === "m" && more !== "")
      from = from + DISKS_PER_PAGE < disks.length ? from + DISKS_PER_PAGE : 0;
    else if (offer === undefined) problem = ["invalid choice; type a number from the list"];
    else if (!offer.isAccepted || offer.ref === undefined) problem = [`disk ${text} cannot be used: ${offer.reason}`];
    else if (offer.path === first?.path)
      problem = ["that is the first disk; choose a different one, or - for no mirror"];
    else return offer;
  }
}

const promptForEncryption = (): Dialogue<never, boolean> =>
  promptUntil(
    [
      "encrypt the system's state and data? this cannot be changed later",
      "  encrypt  the TPM unlocks them at boot; you must keep a recovery key",
      "  plain    anyone who has the disk can read them",
      "type encrypt or plain, or q to go back:",
    ],
    (text) => (text === "encrypt" || text === "plain" ? text === "encrypt" : undefined),
  );

function* showRecoveryKey(newKey: Secret): Dialogue<never, void> {
  const lines = [
    "this is the node's recovery key; it cannot be shown again later:",
    `  ${newKey.reveal()}`,
    "you need it when the TPM refuses to unlock the node, and to use this console",
    "store it away from the machine, then type it back from your copy",
  ];
  let typed = yield* promptForHiddenKey([], lines);
  while (typed.reveal() !== newKey.reveal())
    typed = yield* promptForHiddenKey(["the input does not match the recovery key; check your copy"], lines);
}

function* sendRecoveryKey(key: Secret, consent: { readonly replaceHeld?: true } = {}): ApiDialogue<void> {
  const body = { recoveryKey: key.reveal(), ...consent };
  const set = yield* callApi({ method: "PUT", path: "/v1/encryption/recovery-key", body }, "setting the recovery key");
  if (set.ok) return;
  if (set.reason !== "recovery-key-held") yield* endDialogue([...set.lines, NOTHING_CHANGED_MESSAGE]);
  const lines = [
    "this machine already holds a recovery key, from a client or an earlier attempt",
    "if you replace it with yours, that key will not unlock the node",
    "type replace, or q to go back:",
  ];
  if (typedText(yield* prompt({ lines })) !== "replace") yield* endDialogue([NOTHING_CHANGED_MESSAGE]);
  yield* sendRecoveryKey(key, { replaceHeld: true });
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

function describeInstallation({ disk: first, mirror, dataDisks = [] }: ChosenDisks, isEncrypted: boolean): Lines {
  const disks = [first, ...(mirror === undefined ? [] : [mirror])];
  const lost = disks.filter(({ consent }) => consent !== "none");
  return [
    `install Corium on ${disks.length === 1 ? "this disk" : "these two disks as a mirror"}:`,
    ...disks.map((disk) => `  ${describeInstallDisk(disk)}`),
    ...(lost.length + dataDisks.length === 0 ? ["no data will be lost"] : []),
    ...(lost.length === 0 ? [] : ["all of this data will be lost:"]),
    ...lost.map((disk) => `  ${disk.path}: ${describeDiskContents(disk)}`),
    ...(dataDisks.length === 0 ? [] : ["this machine's document lets the first boot erase these disks:"]),
    ...dataDisks.map((disk) => `  ${describeInstallDisk(disk)}: ${disk.content}`),
    ...(isEncrypted ? ["the system's state and data will be encrypted"] : []),
    "the machine then reboots into the installed system",
  ];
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

function buildInstallBody({ disk, mirror, dataDisks = [] }: ChosenDisks, isEncrypted: boolean): InstallBody {
  const consents = [disk.consent, mirror?.consent];
  const isWipe = consents.some((consent) => consent === "wipe" || consent === "wipe-own");
  const confirmations = [disk, mirror, ...dataDisks].flatMap((offer) => offer?.confirmation ?? []);
  return {
    // Only a disk with a `ref` can be chosen, so the fallback is never used.
    disk: disk.ref ?? disk.path,
    ...(mirror === undefined ? {} : { mirror: mirror.ref ?? mirror.path }),
    ...(isEncrypted ? { encrypt: "tpm2" } : {}),
    ...(isWipe ? { wipe: true } : {}),
    ...(consents.includes("wipe-own") ? { wipeOwn: true } : {}),
    ...(confirmations.length === 0 ? {} : { confirmations }),
  };
}
