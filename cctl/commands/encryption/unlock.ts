/**
 * Implements `cctl luks unlock-system`. Anyone who had the node's disk can pose as the locked node and collect the recovery key, so
 * the key is replaced as soon as the node responds with its own identity.
 */
import type { SystemEncryptionStatus, UnlockSystemAnswer } from "../../../api/encryption.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../../lib/core/node-address.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../../cli/context.ts";
import { type NodeClient, connectTimeoutMs, createNodeClient } from "../../client/client.ts";
import { askYesNo } from "../../shell/confirmation-prompt.ts";
import { createProgressLine } from "../../shell/follow.ts";
import { pinAndNameNode } from "../../nodes/naming.ts";
import { printIfText } from "../../shell/print-response.ts";
import { readStoredRecoveryKeys, warnAboutError } from "../../actions/stored-recovery-keys.ts";
import { escapeControlChars } from "../../output/printable.ts";
import {
  type PinnedNode,
  nodeHasName,
  nodeNameOrAddress,
  sortNamedNodesFirst,
  unknownNodeError,
} from "../../store/pins.ts";
import { saveRecoveryKey } from "../../store/recovery-keys.ts";
import { readNodeSelector } from "../../store/store.ts";
import { checkAgeKeyFlag, keyFileFlag, readKeyFileFlag, tryRecoveryKeys } from "./key-sources.ts";
import { type LockedNodeClient, identifyNode } from "./locked-node.ts";
import { formatKeyReplaced, replaceRecoveryKey } from "./recovery-key.ts";
import { type ChangeOutcome, runChange, printOutcome } from "../../shell/change.ts";

const BOOT_TIMEOUT_MINUTES = 10;
const POLL_INTERVAL_MS = 1_000;

export const unlockCommand: CctlCommand = {
  words: ["luks", "unlock-system"],
  operands: "ADDR",
  summary: "Unlock an encrypted node with its recovery key, then replace that key",
  example: "cctl luks unlock-system node1 --bind-tpm",
  flags: [
    { name: "bind-tpm", help: "Let the TPM unlock the node from now on, trusting how it booted" },
    keyFileFlag,
    { name: "key", value: "FILE", help: "Decrypt the node's copy with this age key (default: your backup key)" },
  ],
  run: unlock,
};

async function unlock(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const given = await readKeyFileFlag(context, args);
  if (!given.ok) return given;
  const ageKeyCheck = await checkAgeKeyFlag(context, args.flags.get("key"));
  if (!ageKeyCheck.ok) return ageKeyCheck;
  const target = await resolveTarget(context, args.positionals[0] ?? "");
  if (!target.ok) return target;
  const { address, candidates } = target.value;
  const found = await identifyNode(context, address, candidates);
  if (!found.ok) return found;
  const node = found.value;
  if (!node.isLocked) return reportNotLocked(context, node.pin, address);
  return runChange(context, args, {
    text: "",
    warning: formatLockedWarning(node, address),
    question: `Send the recovery key to ${node.name}`,
    async execute() {
      // `--yes` does not answer this question, because binding makes the TPM trust this boot from now on.
      const question = "Bind the node to its TPM again, so that whatever booted now unlocks it without the key";
      const bindToTpm = args.flags.has("bind-tpm") || (!context.hasYesFlag && (await askYesNo(context, question)));
      const choices = { given: given.value, ageKeyFile: args.flags.get("key"), bindToTpm };
      return unlockAndReplaceKey(context, node, address, choices);
    },
  });
}

async function unlockAndReplaceKey(
  context: CctlContext,
  node: LockedNodeClient,
  address: NodeApiEndpoint,
  choices: UnlockChoices,
): Promise<Result<ChangeOutcome, AppError>> {
  const { name } = node;
  const unlocked = await sendRecoveryKey(context, node, choices);
  if (!unlocked.ok) return unlocked;
  const { key, problem } = unlocked.value;
  if (problem !== undefined) context.io.err(`cctl: warning: ${escapeControlChars(String(problem))}\n`);
  printIfText(
    context,
    `${name} accepted the recovery key; waiting up to ${BOOT_TIMEOUT_MINUTES} minutes for it to boot\n`,
  );

  const booted = await waitForOwnIdentity(context, node, address);
  if (!booted.ok) return booted;
  const { client, encryption } = booted.value;
  printIfText(context, `${name} is unlocked\n`);
  const path = await replaceRecoveryKey(context, client, encryption, key);
  if (!path.ok) return path;
  const { isBoundToTpm } = encryption;
  const nextBoot = isBoundToTpm
    ? `the TPM will unlock ${name} at its next boot\n`
    : `${name} is not bound to its TPM and will be locked again at its next boot; to bind it, unlock it then with --bind-tpm\n`;
  return ok({
    text: formatKeyReplaced(name) + nextBoot,
    data: { wasLocked: true, isBoundToTpm, recoveryKeyFile: path.value },
    exitCode: choices.bindToTpm && !isBoundToTpm ? cctlExitCodes.failed : cctlExitCodes.done,
  });
}

/** A name selects one node. An address may be the new one of any known node, as with `cctl trust`. */
async function resolveTarget(
  { store }: CctlContext,
  typed: string,
): Promise<Result<{ readonly address: NodeApiEndpoint; readonly candidates: readonly PinnedNode[] }, AppError>> {
  const [target, known] = [await store.resolve(typed), await store.nodes()];
  if (!target.ok) return target;
  if (!known.ok) return known;
  const { address, pinned } = target.value;
  if (pinned !== undefined && nodeHasName(pinned, typed)) return ok({ address, candidates: [pinned] });
  if (known.value.length > 0) return ok({ address, candidates: sortNamedNodesFirst(known.value) });
  const hint = `add the node with the fingerprint that it has when it is unlocked: cctl trust ${typed} --fingerprint SHA256:…`;
  return err(unknownNodeError([], typed, `${formatNodeAddress(address)} is not in the local node list`, hint));
}

async function reportNotLocked(
  context: CctlContext,
  pin: PinnedNode,
  address: NodeApiEndpoint,
): Promise<Result<number, AppError>> {
  const [name, where] = [await readNodeSelector(context.store, pin), formatNodeAddress(address)];
  const next = pin.address === where ? `cctl status ${name}` : `cctl trust ${where}`;
  const text = `${name} is not locked; no key was sent\nNext: ${next}\n`;
  return printOutcome(context, ok({ text, data: { wasLocked: false } }));
}

const formatLockedWarning = ({ pin, description }: LockedNodeClient, address: NodeApiEndpoint): string =>
  [
    `${nodeNameOrAddress(pin)} at ${formatNodeAddress(address)} is locked: ${escapeControlChars(description.reason)}`,
    "cctl: warning: there is no way to verify what this machine booted, and anyone who had its disk can pose as this node",
    "  Continue only if you know why it is locked, for example after a firmware update or a new motherboard.",
    "  The recovery key is replaced once the node has booted.",
    "",
  ].join("\n");

interface UnlockChoices {
  readonly given: Secret | undefined;
  readonly ageKeyFile: string | undefined;
  readonly bindToTpm: boolean;
}

/** Returns the node's response and the key that it accepted. */
async function sendRecoveryKey(
  context: CctlContext,
  { pin, name, description, unlock: send }: LockedNodeClient,
  { bindToTpm, ...choices }: UnlockChoices,
): Promise<Result<UnlockSystemAnswer & { readonly key: Secret }, AppError>> {
  const stored = await readStoredRecoveryKeys(context, pin);
  const sources = { ...choices, nodeName: name, stored, encryptedKey: description.encryptedKey };
  return tryRecoveryKeys(context, sources, async (key) => {
    const answer = await send(key, bindToTpm);
    if (!answer.ok) return answer;
    // If this command is interrupted, `cctl luks recovery-system` needs the key, and the node no longer offers its encrypted copy.
    const isStored = stored.some((each) => each.key.reveal() === key.reveal());
    const saved = isStored ? undefined : await saveRecoveryKey(context, pin, key);
    if (saved?.ok === false) warnAboutError(context, saved.error.cause ?? saved.error);
    return ok({ ...answer.value, key });
  });
}

interface BootedNode {
  readonly client: NodeClient;
  readonly encryption: SystemEncryptionStatus;
}

async function waitForOwnIdentity(
  context: CctlContext,
  { pin, name }: LockedNodeClient,
  lockedAt: NodeApiEndpoint,
): Promise<Result<BootedNode, AppError>> {
  const { clock, io } = context;
  const addresses = [...new Set([formatNodeAddress(lockedAt), pin.address])];
  const poll = async (): Promise<Result<BootedNode, AppError>> => {
    const results = [];
    for (const address of addresses) {
      const result = await queryBootedNode(context, pin, address);
      if (result.ok) return result;
      results.push(result);
    }
    return results[0] ?? fail("unreachable", `${name} has no address`);
  };
  const show = createProgressLine(context);
  const onWait = (): void => show(`waiting for ${name} to boot`);
  const polling = { intervalMs: POLL_INTERVAL_MS, timeoutMs: BOOT_TIMEOUT_MINUTES * 60_000, signal: io.signal, onWait };
  const booted = await pollUntil(clock, polling, poll, (result) => result.ok || result.error.code === "not-authorised");
  show(undefined);
  if (booted.ok) return booted;
  const hint = `once the node responds, run: cctl luks recovery-system ${name}`;
  if (io.signal.aborted)
    return fail("interrupted", "stopped waiting; the recovery key was sent and is not replaced yet", { hint });
  return fail(
    booted.error.code,
    `failed to reach ${name} after unlocking it, so its recovery key is not replaced yet`,
    {
      details: [booted.error.message],
      hint: `check the node's console: if it is still locked, another machine may have received the key; ${hint}`,
    },
  );
}

/** Reads the node's status. A new address is saved only after the node has presented its own certificate there. */
async function queryBootedNode(
  context: CctlContext,
  pin: PinnedNode,
  typed: string,
): Promise<Result<BootedNode, AppError>> {
  const target = await context.store.resolve(typed);
  if (!target.ok) return target;
  const { fingerprint } = pin;
  const { address, pinned } = target.value;
  const opened = await context.openConnection({
    address,
    fingerprint,
    timeoutMs: connectTimeoutMs,
    signal: context.io.signal,
  });
  if (!opened.ok) return opened;
  opened.value.close();
  if (pinned?.fingerprint !== fingerprint) {
    const moved = await pinAndNameNode(context, { typed, target: target.value, fingerprint, chosen: undefined });
    if (!moved.ok) return moved;
  }
  const client = await createNodeClient(context, typed);
  if (!client.ok) return client;
  const status = await client.value.get("/v1/node");
  if (!status.ok) return status;
  const { encryption } = status.value.json;
  return encryption === undefined
    ? fail("not-encrypted", `${client.value.label} does not report an encrypted system disk`)
    : ok({ client: client.value, encryption });
}
