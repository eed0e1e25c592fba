/** The backup before a controller tries another minor version of k0s: once that release stays, it is the only way back. */
import type { TrialBody } from "../../api/upgrade.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import type { Run } from "../../state/runner.ts";
import { makeBackup, planBackup } from "../backup/make.ts";
import { ASKED_FOLDER, type BackupOrder } from "../backup/model.ts";
import type { UpgradePorts } from "./model.ts";
import { type Releases, writeReleases } from "./records.ts";
import type { NodeSlots } from "./standing.ts";

const orderOf = ({ backupRecipients = [] }: TrialBody): BackupOrder => ({
  isScheduled: false,
  recipients: backupRecipients,
});

const NOT_HERE = appError("no-backups", "only the API makes one");

const notMade = (cause: AppError) =>
  fail("backup", "nothing was started, since no backup could be made before another minor version of k0s", {
    cause,
    hint: "mend that and ask again, or go without this way back: --no-backup",
  });

/** What is known to be in the way beforehand. */
export async function checkBackup({ backups }: UpgradePorts, request: TrialBody): Promise<Result<void, AppError>> {
  const plan = backups === undefined ? err(NOT_HERE) : await planBackup(backups, orderOf(request));
  return plan.ok ? ok(undefined) : notMade(plan.error);
}

/** Returns the record of releases, which names it now. */
export async function backUpFirst(
  { backups, host, state }: UpgradePorts,
  node: NodeSlots,
  request: TrialBody,
  { report }: Run,
): Promise<Result<Releases, AppError>> {
  // To the upgrade it is one step.
  const step: Run["step"] = ({ title }, work) => (report(`backup: ${title}`), work());
  const made = backups === undefined ? err(NOT_HERE) : await makeBackup(backups, { step }, orderOf(request));
  report(undefined);
  if (!made.ok) return notMade(made.error);
  const { version } = node.booted.release;
  const backup = { path: `${ASKED_FOLDER}/${made.value.name}`, atMs: host.clock.nowMs(), version };
  const releases = { ...node.releases, backup };
  writeReleases(state, releases);
  const message = `the way back to release ${version} is the backup ${backup.path}`;
  state.events.add({ atMs: backup.atMs, kind: "upgrade-backup", severity: "info", message });
  return ok(releases);
}
