/** Handles the single backup that is made before an upgrade to another minor version of k0s. */
import { recipientsOf } from "../../lib/archive/age.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { ownBackupKey } from "../cli/backup-key.ts";
import type { Context } from "../cli/context.ts";
import { readUpgrade, say } from "./check.ts";
import type { Planned, Wish } from "./model.ts";

/**
 * Returns the upgrade options for the node that makes the backup, which is encrypted to the operator's key as with
 * `cctl backup`.
 */
export async function withBackup(context: Context, options: Wish): Promise<Result<Wish, AppError>> {
  const key = await ownBackupKey(context);
  const recipients = key.ok ? await recipientsOf(key.value) : key;
  return recipients.ok
    ? ok({ ...options, trial: { ...options.trial, backupRecipients: recipients.value } })
    : recipients;
}

/**
 * Returns the upgrade options for a node that must not make a backup. `skipBackup` is sent only if the node would make
 * one, because an older node refuses fields that it does not know.
 */
export function withoutBackup(options: Wish, { plan }: Planned): Wish {
  const { skipBackup: _asked, ...trial } = options.trial;
  return { ...options, trial: plan.backupFolder === undefined ? trial : { ...trial, skipBackup: true } };
}

/**
 * Prints how to fetch the node's new backup, even after a failed trial boot. If the node is unreachable, its status
 * shows the backup later.
 */
export async function tellOfBackup(context: Context, { client, status: before }: Planned): Promise<void> {
  const status = await readUpgrade(client);
  const backup = status.ok ? status.value.backup : undefined;
  if (backup === undefined || backup.path === before.backup?.path) return;
  const name = backup.path.split("/").at(-1);
  say(
    context,
    client,
    `has a backup of ${backup.version}; keep it elsewhere: cctl backup fetch ${client.name} ${name}`,
  );
}
