/**
 * Creates a backup before a controller tries a different k0s minor version. Once that release is kept, the backup is
 * the only way to go back.
 */
import type { TrialBody } from "../../api/upgrade.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import type { Run } from "../../state/runner.ts";
import { makeBackup, planBackup } from "../backup/make.ts";
import { ASKED_FOLDER, type BackupOrder } from "../backup/model.ts";
import type { UpgradePorts } from "./model.ts";
import { type Releases, writeReleases } from "./records.ts";
import type { NodeSlots } from "./standing.ts";

const toBackupOptions = ({ backupRecipients = [] }: TrialBody): BackupOrder => ({
  isScheduled: false,
  recipients: backupRecipients,
});

const BACKUPS_UNAVAILABLE = appError("no-backups", "only the API makes one");

const backupFailure = (cause: AppError) =>
  fail("backup", "nothing was started, since no backup could be made before another minor version of k0s", {
    cause,
    hint: "mend that and ask again, or go without this way back: --no-backup",
  });

/** Fails if the backup is already known to be impossible, for example because there is no encryption key. */
export async function checkBackup({ backups }: UpgradePorts, request: TrialBody): Promise<Result<void, AppError>> {
  const plan = backups === undefined ? err(BACKUPS_UNAVAILABLE) : await planBackup(backups, toBackupOptions(request));
  return plan.ok ? ok(undefined) : backupFailure(plan.error);
}

/** Creates the backup and returns the releases record, which now refers to it. */
export async function backUpFirst(
  { backups, host, state }: UpgradePorts,
  node: NodeSlots,
  request: TrialBody,
  { report }: Run,
): Promise<Result<Releases, AppError>> {
  // The backup's steps are reported as messages, so the upgrade operation shows it as a single step.
  const step: Run["step"] = ({ title }, work) => (report(`backup: ${title}`), work());
  const created =
    backups === undefined ? err(BACKUPS_UNAVAILABLE) : await makeBackup(backups, { step }, toBackupOptions(request));
  report(undefined);
  if (!created.ok) return backupFailure(created.error);
  const { version } = node.booted.release;
  const backup = { path: `${ASKED_FOLDER}/${created.value.name}`, atMs: host.clock.nowMs(), version };
  const releases = { ...node.releases, backup };
  writeReleases(state, releases);
  const message = `the way back to release ${version} is the backup ${backup.path}`;
  state.events.add({ atMs: backup.atMs, kind: "upgrade-backup", severity: "info", message });
  return ok(releases);
}
