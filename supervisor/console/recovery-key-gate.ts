/** Decides whether a node's console needs the recovery key, and checks the key that the operator types. */
import type { BootFacts, NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { readSystemVolumeHeader } from "../../luks/system/header.ts";
import { testSystemCredential } from "../../luks/system/volumes.ts";
import { type DialogueRequestResult, toDialogueFailure } from "./dialogue.ts";
import { startRecoveryKeyDialogue } from "./recovery-key-dialogue.ts";
import { type DialogueTerminal, runDialogue } from "./run-dialogue.ts";

export interface RecoveryKeyPolicyInput {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "config" | "marker" | "mediaClaim">;
  readonly boot: BootFacts | undefined;
  /** Returns true only if the node's database is known to hold no claim, document or cluster. */
  readonly isBlank: () => Promise<boolean>;
}

/**
 * Returns true on an encrypted node, unless it is blank and has no recovery key, as after a reset. The header alone
 * cannot decide this, because anyone who has the disk can remove the recovery key from it.
 */
export async function isRecoveryKeyRequired({ host, paths, boot, isBlank }: RecoveryKeyPolicyInput): Promise<boolean> {
  if (boot?.encryption === undefined) return false;
  for (const path of [paths.marker, paths.config, paths.mediaClaim]) {
    const found = await host.files.stat(path);
    if (!found.ok || found.value !== null) return true;
  }
  if (!(await isBlank())) return true;
  const header = await readSystemVolumeHeader(host, boot.encryption.devices.state);
  return !header.ok || header.value.recoveryKey !== undefined;
}

export interface RecoveryKeyPromptPorts {
  readonly host: Host;
  readonly terminal: DialogueTerminal;
  readonly signal: AbortSignal;
}

/** Prompts until the operator types the recovery key or gives up. Returns true if the key was correct. */
export async function promptForRecoveryKey(
  { host, terminal, signal }: RecoveryKeyPromptPorts,
  boot: BootFacts | undefined,
): Promise<boolean> {
  const path = boot?.encryption?.devices.state;
  if (path === undefined) return false;
  let isAccepted = false;
  const perform = async (key: Secret): Promise<DialogueRequestResult> => {
    const tested = await testSystemCredential(host, { role: "state", path }, key);
    isAccepted = tested.ok;
    return tested.ok ? { ok: true, json: undefined } : toDialogueFailure(tested.error);
  };
  await runDialogue(terminal, startRecoveryKeyDialogue(), { perform, signal });
  return isAccepted;
}
