/** Handles the single backup that is made before an upgrade to another minor version of k0s. */
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readOrCreateBackupKey } from "../cli/backup-key.ts";
import type { CctlContext } from "../cli/context.ts";
import { fetchUpgradeStatus, printNodeMessage } from "./check.ts";
import type { PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";

/**
 * Returns the upgrade options for the node that makes the backup, which is encrypted to the operator's key as with
 * `cctl backup`.
 */
export async function prepareUpgradeBackupOptions(
  context: CctlContext,
  options: UpgradeCommandOptions,
): Promise<Result<UpgradeCommandOptions, AppError>> {
  const key = await readOrCreateBackupKey(context);
  const recipients = key.ok ? await deriveAgeRecipients(key.value) : key;
  return recipients.ok
    ? ok({ ...options, trial: { ...options.trial, backupRecipients: recipients.value } })
    : recipients;
}

/**
 * Returns the upgrade options for a node that must not make a backup. `skipBackup` is sent only if the node would make
 * one, because an older node refuses fields that it does not know.
 */
export function withoutPreUpgradeBackup(
  options: UpgradeCommandOptions,
  { plan }: PlannedUpgradeNode,
): UpgradeCommandOptions {
  const { skipBackup: _asked, ...trial } = options.trial;
  return { ...options, trial: plan.backupFolder === undefined ? trial : { ...trial, skipBackup: true } };
}

/**
 * Prints how to fetch the node's new backup, even after a failed trial boot. If the node is unreachable, its status
 * shows the backup later.
 */
export async function reportPreUpgradeBackup(
  context: CctlContext,
  { client, releases: before }: PlannedUpgradeNode,
): Promise<void> {
  const status = await fetchUpgradeStatus(client);
  const backup = status.ok ? status.value.backup : undefined;
  if (backup === undefined || backup.path === before.backup?.path) return;
  const name = backup.path.split("/").at(-1);
  printNodeMessage(
    context,
    client,
    `created a backup of ${backup.version}; copy it off the node with cctl backup fetch ${client.name} ${name}`,
  );
}
