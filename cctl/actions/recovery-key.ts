/** Gives an encrypted node its recovery key. The key is always saved in the store first, and is never printed. */
import {
  type SetRecoveryKeyAnswer,
  type SetRecoveryKeyRequest,
  type SystemEncryptionStatus,
  recoveryKeyEtag,
} from "../../api/encryption.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type StoredRecoveryKey, retireRecoveryKeys, saveRecoveryKey } from "../store/recovery-keys.ts";
import type { NodeClient } from "../client/client.ts";
import { readStoredRecoveryKeys, warnAboutError } from "./stored-recovery-keys.ts";

export const requestsEncryption = (documentText: string): boolean =>
  parseDocument(documentText, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document?.install?.encrypt !== undefined;

export const formatRecoveryKeyNotice = (nodeName: string, path: string): string =>
  `${escapeControlChars(`saved the recovery key of ${nodeName}: ${path}`)}\n` +
  "KEEP A COPY OF THIS FILE AWAY FROM THIS MACHINE. Without it, nobody can unlock the node if its TPM refuses.\n";

/**
 * Sends a recovery key to a node that is about to get its first document, if the node needs one. Returns the path of
 * the key's file, or undefined if the node needs no key.
 */
export async function sendRecoveryKeyIfNeeded(
  context: CctlContext,
  client: NodeClient,
  documentText: string | undefined,
): Promise<Result<string | undefined, AppError>> {
  // The status is read again, because a machine that was live when the plan was made may be installed by now.
  const status = await client.get("/v1/node");
  if (!status.ok) return status;
  const node = status.value.json;
  const willEncrypt = isLiveSystem(node) && documentText !== undefined && requestsEncryption(documentText);
  return willEncrypt || node.encryption?.recoveryKey === "missing"
    ? sendFirstRecoveryKey(context, client)
    : ok(undefined);
}

export const isLiveSystem = ({ setup, phase }: NodeAnswer): boolean => setup?.isLive ?? phase === "live";

/**
 * Sends a key to a node that has none, and returns the path of its file. A retry sends the same key again, so that the
 * installation has that key whichever attempt it started with.
 */
export async function sendFirstRecoveryKey(
  context: CctlContext,
  client: NodeClient,
  { replacesHeld = false } = {},
): Promise<Result<string, AppError>> {
  const [earlier] = await readStoredRecoveryKeys(context, client.pin);
  const stored =
    earlier === undefined
      ? await saveRecoveryKey(context, client.pin, generateRecoveryKey(context.random))
      : ok(earlier);
  if (!stored.ok) return stored;
  let sent = await putRecoveryKey(client, stored.value);
  if (replacesHeld && !sent.ok && sent.error.code === "recovery-key-held")
    sent = await putRecoveryKey(client, stored.value, { replaceHeld: true });
  if (!sent.ok && isKeyConflict(sent.error)) {
    if (earlier === undefined) await retireKeysOrWarn(context, [stored.value]);
    return sent;
  }
  // Unless the node was busy, the key may have arrived although the request failed.
  if (sent.ok || sent.error.code !== "busy") context.io.err(formatRecoveryKeyNotice(client.name, stored.value.path));
  return sent.ok ? ok(stored.value.path) : sent;
}

/** Returns true if the node refused a key because it has someone else's. */
export const isKeyConflict = ({ code }: AppError): boolean =>
  code === "recovery-key-held" || code === "changed-in-between";

export async function retireKeysOrWarn(context: CctlContext, keys: readonly StoredRecoveryKey[]): Promise<void> {
  const retired = await retireRecoveryKeys(context, keys);
  if (!retired.ok) warnAboutError(context, retired.error);
}

interface KeyChangeOptions extends Pick<SetRecoveryKeyRequest, "replaceHeld"> {
  /** The status that shows the key to replace. Without it, the node must have no key. */
  readonly assumed?: SystemEncryptionStatus;
  readonly currentKey?: Secret | undefined;
}

export async function putRecoveryKey(
  client: NodeClient,
  { key }: StoredRecoveryKey,
  { assumed, currentKey, replaceHeld }: KeyChangeOptions = {},
): Promise<Result<SetRecoveryKeyAnswer, AppError>> {
  const body: SetRecoveryKeyRequest = {
    recoveryKey: key.reveal(),
    ...(currentKey !== undefined && { currentKey: currentKey.reveal() }),
    ...(replaceHeld === true && { replaceHeld }),
  };
  const response = await client.putJson("/v1/encryption/recovery-key", body, { "If-Match": recoveryKeyEtag(assumed) });
  return response.ok ? ok(response.value.json) : response;
}
