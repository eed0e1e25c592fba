/**
 * Manages the operator's backup key: an age key file in the cctl store, in the format that `age-keygen` writes and `age
 * -i` reads.
 */
import { generateAgeIdentity } from "../../lib/archive/age.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import type { CctlContext } from "./context.ts";
import { readUserText } from "../store/user-text.ts";
import type { FlagSpec } from "../../lib/core/arguments.ts";

export const BACKUP_KEY_FLAG: FlagSpec = {
  name: "key",
  value: "FILE",
  help: "Decrypt with this age key file (default: your backup key)",
};

/** Reads the backup key from `file` if one is given, otherwise from the cctl store. */
export async function readBackupKey({ store, files }: CctlContext, file?: string): Promise<Result<Secret, AppError>> {
  if (file !== undefined) {
    const text = await readUserText(files, file, { maxBytes: 64 * 1024 });
    return text.ok ? ok(new Secret(file, text.value)) : text;
  }
  const key = await store.readKey("backupKey");
  if (!key.ok) return key;
  if (key.value !== undefined) return ok(key.value);
  return fail("store", `backup key not found: ${store.path("backupKey")}`, {
    hint: "copy the key that the backup was encrypted to into that file, or pass another key file with --key",
  });
}

/**
 * Returns the backup key from the cctl store, and creates it on first use. A run without a terminal does not create it,
 * because a CI job would discard the key with its workspace.
 */
export async function readOrCreateBackupKey(
  context: CctlContext,
  { isRequested = false } = {},
): Promise<Result<Secret, AppError>> {
  const { store, io } = context;
  const existing = await store.readKey("backupKey");
  if (!existing.ok) return existing;
  if (existing.value !== undefined) return ok(existing.value);
  if (io.ask === undefined && !isRequested) {
    return fail("no-recipients", "you have no backup key, and none is created without a terminal", {
      hint: `run \`cctl backup key\` on a computer that keeps its files, and copy ${store.path("backupKey")} to a safe place`,
    });
  }
  const written = await store.write("backupKey", (await generateAgeIdentity()).reveal(), { isNew: true });
  if (written.ok) {
    io.err(`created your backup key: ${store.path("backupKey")}\n`);
    io.err("KEEP A COPY OF THIS KEY AWAY FROM THIS MACHINE. Without it, nobody can decrypt your backups.\n");
  } else if (written.error.code !== "EEXIST") return written;
  return readBackupKey(context);
}
