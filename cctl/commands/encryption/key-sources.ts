/** Finds a node's current recovery key: in a file, in the store, in the node's encrypted copy, or at a prompt. */
import { findEncryption } from "../../../config/secrets/unfilled-secret.ts";
import { decryptAgeStream } from "../../../lib/archive/age.ts";
import { collectStream, streamFromChunks } from "../../../lib/archive/stream.ts";
import { type AppError, appError, fail } from "../../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../../lib/core/arguments.ts";
import { streamErrorToResult } from "../../../lib/core/byte-stream.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { decodeLossily, decodeUserText, NOT_UTF8 } from "../../../lib/core/text.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { parseRecoveryKey } from "../../../luks/system/recovery-key.ts";
import { readBackupKey } from "../../cli/backup-key.ts";
import type { CctlContext } from "../../cli/context.ts";
import { warnAboutError } from "../../actions/stored-recovery-keys.ts";
import { type StoredRecoveryKey, recoveryKeyDirectory } from "../../store/recovery-keys.ts";
import { readUserText } from "../../store/user-text.ts";

const MAX_KEY_FILE_BYTES = 4096;
const MAX_PROMPTS = 3;

export const keyFileFlag: FlagSpec = {
  name: "key-file",
  value: "FILE",
  help: "Read the current recovery key from FILE (- for standard input)",
};

export interface RecoveryKeySources {
  readonly nodeName: string;
  /** The key that the operator passed. If it is present, no other source is used. */
  readonly given: Secret | undefined;
  readonly stored: readonly StoredRecoveryKey[];
  /** The node's copy of the key, as an age file in base64. */
  readonly encryptedKey?: string | undefined;
  /** The age key file that decrypts `encryptedKey`. The default is the store's backup key. */
  readonly ageKeyFile?: string | undefined;
}

/** Reads the key of `--key-file`. An error never quotes FILE, which may be the key itself, typed by mistake. */
export async function readKeyFileFlag(
  { files, io }: CctlContext,
  { flags }: ParsedArguments,
): Promise<Result<Secret | undefined, AppError>> {
  const file = flags.get(keyFileFlag.name);
  if (file === undefined) return ok(undefined);
  const read = file === "-" ? ok(await io.readStdin()) : await files.read(file, { maxBytes: MAX_KEY_FILE_BYTES });
  const encryption = read.ok ? findEncryption(decodeLossily(read.value)) : undefined;
  if (encryption !== undefined)
    return fail("key-file", `--key-file: the file ${encryption.reason}; nothing was sent`, { hint: encryption.hint });
  if (read.ok) {
    const text = decodeUserText(read.value);
    if (text.ok) return parseRecoveryKey(text.value);
    return fail("key-file", `--key-file: ${NOT_UTF8.message}; nothing was sent`, { hint: NOT_UTF8.hint });
  }
  const reason = read.error.code === "ENOENT" ? "file not found" : `failed to read the file (${read.error.code})`;
  return fail("key-file", `--key-file: ${reason}; nothing was sent`, {
    hint: "FILE must be the path of a file that contains the recovery key, not the key itself",
  });
}

/** Refuses a recovery key, or its file, that was passed with `--key`. Any other error would quote the argument. */
export async function checkAgeKeyFlag(
  { files }: CctlContext,
  file: string | undefined,
): Promise<Result<void, AppError>> {
  if (file === undefined) return ok(undefined);
  const text = await readUserText(files, file, { maxBytes: MAX_KEY_FILE_BYTES });
  if (!parseRecoveryKey(text.ok ? text.value : file).ok) return ok(undefined);
  return fail("usage", "--key expects the file of an age key, not a recovery key; nothing was sent", {
    hint: "put the recovery key in a file and pass it with --key-file FILE",
  });
}

/** Calls `attempt` with one key after another, until its result is anything but the error `wrong-key`. */
export async function tryRecoveryKeys<T>(
  context: CctlContext,
  sources: RecoveryKeySources,
  attempt: (key: Secret) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const { nodeName, given } = sources;
  if (given !== undefined) return attempt(given);
  let refusedCount = 0;
  for await (const key of listCandidateKeys(context, sources)) {
    const result = await attempt(key);
    if (result.ok || result.error.code !== "wrong-key") return result;
    refusedCount += 1;
    warnAboutError(context, result.error);
  }
  if (context.io.signal.aborted) return fail("interrupted", "interrupted");
  const hint = `pass the key with --key-file FILE; your saved keys are in ${recoveryKeyDirectory(context)}`;
  return refusedCount === 0
    ? fail("no-key", `no recovery key was found for ${nodeName}`, { hint })
    : fail("wrong-key", `${nodeName} accepted none of the recovery keys that were tried`, { hint });
}

async function* listCandidateKeys(context: CctlContext, sources: RecoveryKeySources): AsyncIterable<Secret> {
  const { nodeName, stored, encryptedKey, ageKeyFile } = sources;
  yield* stored.map(({ key }) => key);
  if (encryptedKey !== undefined) {
    const decrypted = await decryptRecoveryKey(context, encryptedKey, ageKeyFile);
    if (decrypted.ok) yield decrypted.value;
    else {
      const message = `failed to decrypt the recovery key that ${nodeName} keeps for its backup recipients`;
      warnAboutError(context, appError("backup-key", message, { cause: decrypted.error }));
    }
  }
  for (let prompts = 0; prompts < MAX_PROMPTS; prompts += 1) {
    const typed = await context.io.askSecret?.(`Current recovery key of ${nodeName}: `);
    if (typed === undefined || typed.trim() === "") return;
    const key = parseRecoveryKey(typed);
    if (key.ok) yield key.value;
    else warnAboutError(context, key.error);
  }
}

/** Only a recovery key is ever returned, so a node cannot have cctl decrypt and send back another file. */
async function decryptRecoveryKey(
  context: CctlContext,
  encryptedKey: string,
  ageKeyFile: string | undefined,
): Promise<Result<Secret, AppError>> {
  const ageKey = await readBackupKey(context, ageKeyFile);
  if (!ageKey.ok) return ageKey;
  try {
    const file = streamFromChunks(Buffer.from(encryptedKey, "base64"));
    return parseRecoveryKey((await collectStream(decryptAgeStream(file, ageKey.value))).toString("utf8"));
  } catch (thrown) {
    const { code, message } = streamErrorToResult(thrown).error;
    return fail(code, `the age file ${message}`, { hint: "pass the age key of another recipient with --key FILE" });
  }
}
