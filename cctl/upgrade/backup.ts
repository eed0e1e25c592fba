/** The one backup of an upgrade to another minor version of k0s. */
import { recipientsOf } from "../../lib/archive/age.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { ownBackupKey } from "../cli/backup-key.ts";
import type { Context } from "../cli/context.ts";
import { readUpgrade, say } from "./check.ts";
import type { Planned, Wish } from "./model.ts";

/** The wish for the turn of the node that makes it: to the operator's key, as `cctl backup` does. */
export async function withBackup(context: Context, wish: Wish): Promise<Result<Wish, AppError>> {
  const key = await ownBackupKey(context);
  const own = key.ok ? await recipientsOf(key.value) : key;
  return own.ok ? ok({ ...wish, trial: { ...wish.trial, backupRecipients: own.value } }) : own;
}

/** Said only to a node that would make one: cctl is often newer than the node, which refuses a field that it does not know. */
export function withoutBackup(wish: Wish, { plan }: Planned): Wish {
  const { skipBackup: _asked, ...trial } = wish.trial;
  return { ...wish, trial: plan.backupFolder === undefined ? trial : { ...trial, skipBackup: true } };
}

/** Also after a trial that failed. A node that does not answer names it in its status later. */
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
