/** Implements `cctl luks recovery-system`, which replaces the recovery key of an encrypted node. */
import type { SystemEncryptionStatus } from "../../../api/encryption.ts";
import { type AppError, fail, hasErrorCode } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { generateRecoveryKey } from "../../../luks/system/recovery-key.ts";
import type { CctlCommand, CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import {
  formatRecoveryKeyNotice,
  isKeyConflict,
  isLiveSystem,
  putRecoveryKey,
  retireKeysOrWarn,
  sendFirstRecoveryKey,
} from "../../actions/recovery-key.ts";
import { readStoredRecoveryKeys } from "../../actions/stored-recovery-keys.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { type StoredRecoveryKey, saveRecoveryKey } from "../../store/recovery-keys.ts";
import { keyFileFlag, readKeyFileFlag, tryRecoveryKeys } from "./key-sources.ts";
import { type ChangeOutcome, runNodeChange, withoutQuestion } from "../../shell/change.ts";

export const recoveryKeyCommand: CctlCommand = {
  words: ["luks", "recovery-system"],
  operands: "ADDR",
  summary: "Replace the recovery key of an encrypted node, and save the new key",
  example: "cctl luks recovery-system node1",
  flags: [keyFileFlag, { name: "replace-held", help: "Discard another key that a live system holds" }],
  run: runRecoveryKeyCommand,
};

async function runRecoveryKeyCommand(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const given = await readKeyFileFlag(context, args);
  if (!given.ok) return given;
  return runNodeChange(context, args, async (client) => {
    const { label, name } = client;
    const status = await client.get("/v1/node");
    if (!status.ok) return status;
    const node = status.value.json;
    if (isLiveSystem(node)) {
      const held = `${name} keeps the key in memory for an installation with install.encrypt\nNext: cctl status ${name}\n`;
      const options = { replacesHeld: args.flags.has("replace-held") };
      return withoutQuestion(async () => describeKeyFile(await sendFirstRecoveryKey(context, client, options), held));
    }
    const { encryption } = node;
    if (encryption === undefined) {
      return fail("not-encrypted", `${label} does not report an encrypted system disk, so no key was created`, {
        hint: "install.encrypt encrypts it during installation; for a data volume, use `cctl luks recovery`",
      });
    }
    const question = `Replace the recovery key of ${label} (every copy of the current key stops working)`;
    return ok({
      text: "",
      question: encryption.recoveryKey === "present" ? question : undefined,
      execute: async () =>
        describeKeyFile(await replaceRecoveryKey(context, client, encryption, given.value), formatKeyReplaced(name)),
    });
  });
}

const describeKeyFile = (path: Result<string, AppError>, text: string): Result<ChangeOutcome, AppError> =>
  path.ok ? ok({ text, data: { recoveryKeyFile: path.value } }) : path;

export const formatKeyReplaced = (nodeName: string): string =>
  `${escapeControlChars(nodeName)} has a new recovery key; earlier keys no longer unlock it\n`;

/**
 * Generates, saves and enrolls a new key, and returns the path of its file. Without `given`, a node that is not bound
 * to the TPM gets its current key from the store or a prompt.
 */
export async function replaceRecoveryKey(
  context: CctlContext,
  client: NodeClient,
  assumed: SystemEncryptionStatus,
  given: Secret | undefined,
): Promise<Result<string, AppError>> {
  const { pin, name: nodeName } = client;
  const stored = await readStoredRecoveryKeys(context, pin);
  // The new key is saved only once there is a request to send it with.
  let saved: Result<StoredRecoveryKey, AppError> | undefined;
  const enroll = async (currentKey?: Secret): Promise<Result<StoredRecoveryKey, AppError>> => {
    saved ??= await saveRecoveryKey(context, pin, generateRecoveryKey(context.random));
    if (!saved.ok) return saved;
    const sent = await putRecoveryKey(client, saved.value, { assumed, currentKey });
    return sent.ok ? saved : sent;
  };
  const byTpm = assumed.isBoundToTpm ? await enroll() : undefined;
  // The TPM may have stopped unlocking the partitions since the node booted.
  const needsCurrentKey = byTpm === undefined || (!byTpm.ok && byTpm.error.code === "locked");
  const enrolled = needsCurrentKey ? await tryRecoveryKeys(context, { nodeName, given, stored }, enroll) : byTpm;
  if (!enrolled.ok) {
    if (saved?.ok !== true || hasErrorCode(enrolled.error, "wrong-key", "no-key")) return enrolled;
    if (isKeyConflict(enrolled.error)) {
      await retireKeysOrWarn(context, [saved.value]);
      return enrolled;
    }
    return fail(enrolled.error.code, `${nodeName} did not confirm its new recovery key`, {
      cause: enrolled.error,
      hint: `keep both the old key and ${saved.value.path}, because either may be valid; then run: cctl luks recovery-system ${nodeName}`,
    });
  }
  await retireKeysOrWarn(context, stored);
  context.io.err(formatRecoveryKeyNotice(nodeName, enrolled.value.path));
  return ok(enrolled.value.path);
}
