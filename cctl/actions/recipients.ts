/**
 * Gives a document the keys that its backups are encrypted to. The file's list comes first, then the one that the nodes
 * have, so that colleagues do not swap keys, and then the operator's key.
 */
import { lacksRecipients, readWrittenRecipients, withRecipientsIfLacking } from "../../config/edit/with-recipients.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { usableAgeRecipients } from "../../config/values/age-key.ts";
import { isSameFieldValue } from "../../diff/fields.ts";
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { readBackupKey, readOrCreateBackupKey } from "../cli/backup-key.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { KEY_ELSEWHERE_FLAG, type RecipientOptions } from "../cli/recipient-flags.ts";

export const isSameRecipientList = (a: readonly string[], b: readonly string[] = []): boolean =>
  isSameFieldValue("backup.recipients", a, b);

/** Returns the public keys that cctl supplies. `error.code` is `no-recipients` if there is no key and none may be created. */
export async function supplyOwnRecipients(
  context: CctlContext,
  { keyFile }: RecipientOptions,
): Promise<Result<readonly string[], AppError>> {
  const key = keyFile === undefined ? await readOrCreateBackupKey(context) : await readBackupKey(context, keyFile);
  return key.ok ? deriveAgeRecipients(key.value) : key;
}

/** Refuses a list with which neither the key in the store nor the key file could decrypt a backup. */
export async function checkNewRecipients(
  context: CctlContext,
  recipients: readonly string[],
  { keyFile, isKeyElsewhere }: RecipientOptions,
): Promise<Result<void, AppError>> {
  const usable = usableAgeRecipients(recipients);
  if (usable.length === 0) {
    return fail("no-recipients", "backup.recipients has only an example key from the manual, which nobody can use", {
      hint: "remove backup.recipients, so that your own key is used",
    });
  }
  if (isKeyElsewhere === true) return ok(undefined);
  const sources = [
    context.store.readKey("backupKey"),
    ...(keyFile === undefined ? [] : [readBackupKey(context, keyFile)]),
  ];
  for (const key of await Promise.all(sources)) {
    if (!key.ok) return key;
    const own = key.value === undefined ? ok([]) : await deriveAgeRecipients(key.value);
    if (!own.ok) return own;
    if (own.value.some((recipient) => usable.includes(recipient))) return ok(undefined);
  }
  return fail(
    "no-recipients",
    "you could not decrypt the backups: your backup key is not in the new backup.recipients",
    {
      hint: `add the key that \`cctl backup key\` prints; if a listed key is kept on another computer or on paper, pass --${KEY_ELSEWHERE_FLAG.name}`,
    },
  );
}

const readActiveBackup = (text: string | undefined) =>
  text === undefined ? undefined : parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document?.backup;

/** Completes the document of one node. `running` is the text that the node has, if any. */
export async function completeRecipients(
  context: CctlContext,
  { text, running }: { readonly text: string; readonly running?: string | undefined },
  options: RecipientOptions,
): Promise<Result<string, AppError>> {
  const [next, before] = [readActiveBackup(text), readActiveBackup(running)];
  if (next !== undefined && !lacksRecipients(text)) {
    const { recipients = [] } = next;
    const isNew = !isSameRecipientList(recipients, before?.recipients);
    const checked = isNew ? await checkNewRecipients(context, recipients, options) : ok(undefined);
    return checked.ok ? ok(text) : checked;
  }
  const kept = usableAgeRecipients(readWrittenRecipients(running));
  if (next === undefined || kept.length > 0) return withRecipientsIfLacking(text, kept);
  const own = await supplyOwnRecipients(context, options);
  if (own.ok) return withRecipientsIfLacking(text, own.value);
  // The node is degraded already, and its other changes need not wait for a key.
  return own.error.code === "no-recipients" && before !== undefined ? ok(text) : own;
}

async function fetchRunningText(client: NodeClient): Promise<Result<string | undefined, AppError>> {
  const config = await client.get("/v1/config");
  if (config.ok) return ok(config.value.json.document);
  return config.error.code === "unconfigured" ? ok(undefined) : config;
}

/** Completes a document that will be applied to this node. */
export async function completeRecipientsForNode(
  context: CctlContext,
  client: NodeClient,
  text: string,
  options: RecipientOptions,
): Promise<Result<string, AppError>> {
  if (!lacksRecipients(text) && readActiveBackup(text) === undefined) return ok(text);
  const running = await fetchRunningText(client);
  return running.ok ? completeRecipients(context, { text, running: running.value }, options) : running;
}

/** Adds the node's list to a document that names none. It neither supplies nor checks a key. */
export async function keepNodeRecipients(client: NodeClient, text: string): Promise<Result<string, AppError>> {
  if (!lacksRecipients(text)) return ok(text);
  const running = await fetchRunningText(client);
  return running.ok ? keepRecipientsOf(running.value, text) : running;
}

export const keepRecipientsOf = (earlier: string | undefined, text: string): Result<string, AppError> =>
  withRecipientsIfLacking(text, usableAgeRecipients(readWrittenRecipients(earlier)));
