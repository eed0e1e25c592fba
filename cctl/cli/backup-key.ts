/** The operator's key to backups: an age key file in the store, as `age-keygen` writes and `age -i` reads it. */
import { makeIdentity } from "../../lib/archive/age.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import type { Context } from "./context.ts";

/** The store's, or that of `file` where the operator names one. */
export async function readBackupKey({ store, files }: Context, file?: string): Promise<Result<Secret, AppError>> {
  if (file !== undefined) {
    const text = await files.readText(file, { maxBytes: 64 * 1024 });
    return text.ok ? ok(new Secret(file, text.value)) : text;
  }
  const key = await store.readKey("backupKey");
  if (!key.ok) return key;
  if (key.value !== undefined) return ok(key.value);
  return fail("store", `there is no ${store.path("backupKey")}`, {
    hint: "put the key there that the backup was encrypted to, or name its file with --key",
  });
}

/** The store's; the first use makes it. */
export async function ownBackupKey(context: Context): Promise<Result<Secret, AppError>> {
  const { store, io } = context;
  const there = await store.readKey("backupKey");
  if (!there.ok) return there;
  if (there.value !== undefined) return ok(there.value);
  const written = await store.write("backupKey", (await makeIdentity()).reveal(), { isNew: true });
  if (written.ok) {
    io.err(`made your key to backups: ${store.path("backupKey")}\n`);
    io.err("KEEP A COPY OF IT AWAY FROM THIS MACHINE. Without it no backup can be opened, by anybody.\n");
  } else if (written.error.code !== "EEXIST") return written;
  return readBackupKey(context);
}
