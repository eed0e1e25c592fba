/** Handles the single backup that is made before an upgrade to another minor version of k0s. */
import { deriveAgeRecipients } from "../../lib/archive/age.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { downloadBackup } from "../actions/backup.ts";
import { readOrCreateBackupKey } from "../cli/backup-key.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { fetchUpgradeStatus, printNodeMessage } from "./check.ts";
import type { PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";

/**
 * Returns the upgrade options for the node that makes the backup, which is encrypted to the operator's key as with
 * `cctl backup`. A CI job may have no key; the node then uses those of its document, and refuses if it has none.
 */
export async function prepareUpgradeBackupOptions(
  context: CctlContext,
  options: UpgradeCommandOptions,
): Promise<Result<UpgradeCommandOptions, AppError>> {
  const key = await readOrCreateBackupKey(context);
  if (!key.ok && key.error.code === "no-recipients") return ok(options);
  const recipients = key.ok ? await deriveAgeRecipients(key.value) : key;
  return recipients.ok
    ? ok({ ...options, trial: { ...options.trial, backupRecipients: recipients.value } })
    : recipients;
}

/** Returns the upgrade options for a node that must not make a backup. */
export function withoutPreUpgradeBackup(
  options: UpgradeCommandOptions,
  { plan }: PlannedUpgradeNode,
): UpgradeCommandOptions {
  const { skipBackup: _asked, ...trial } = options.trial;
  return { ...options, trial: plan.backupFolder === undefined ? trial : { ...trial, skipBackup: true } };
}

/**
 * Downloads the node's new backup, even after a failed trial boot, because going back erases the node's disk. A failure
 * does not stop the upgrade, which would leave the cluster on two versions.
 */
export async function savePreUpgradeBackup(
  context: CctlContext,
  { client, releases: before }: PlannedUpgradeNode,
): Promise<void> {
  const status = await fetchUpgradeStatus(client);
  const backup = status.ok ? status.value.backup : undefined;
  if (status.ok && (backup === undefined || backup.path === before.backup?.path)) return;
  const name = backup?.path.split("/").at(-1) ?? "";
  const saved = status.ok ? await downloadBackup(context, client, name) : status;
  if (saved.ok) return printNodeMessage(context, client, `saved the backup of ${backup?.version} as ${saved.value}`);
  const lines = [
    `cctl: warning: the backup from before the upgrade is on ${client.name} only: ${saved.error.message}`,
    `  hint: you need it to go back; as an admin, run: cctl backup fetch ${client.name} ${name}`.trimEnd(),
  ];
  context.io.err(lines.map((line) => `${escapeControlChars(line)}\n`).join(""));
}
