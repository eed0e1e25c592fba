/** Reports the state of scheduled backups for the node status. */
import type { HealthProblem } from "../../api/checks/model.ts";
import { formatCauseAndFix } from "../../api/checks/report.ts";
import { usableAgeRecipients } from "../../config/values/age-key.ts";
import type { Document } from "../../config/document.ts";
import type { BackupStanding } from "../../api/backup.ts";
import { isInTheFuture } from "../../lib/archive/order.ts";
import { queryNextRun } from "../../provision/machine/next-run.ts";
import { BACKUP_TIMER_PATH } from "../../render/backup-timer.ts";
import { type BackupDependencies, NO_BACKUP_KEY_ERROR } from "./model.ts";
import { readScheduledBackupRecord } from "./records.ts";

/** This grace period is longer than a scheduled backup can wait for other operations and then take to run. */
export const OVERDUE_GRACE_MS = 2 * 60 * 60_000;

const HOUR_MS = 60 * 60_000;

const stripMilliseconds = (at: string): string => at.replace(/\.\d+Z$/, "Z");

const NO_FUTURE_RUN_PROBLEM: HealthProblem = {
  code: "backup-missed",
  cause: "the backup schedule has no future run time",
  fix: "correct backup.schedule and apply the document",
};
export const NO_FUTURE_RUN = formatCauseAndFix(NO_FUTURE_RUN_PROBLEM);

interface BackupReport {
  readonly standing: BackupStanding;
  readonly problems: readonly HealthProblem[];
}

const toReport = (standing: BackupStanding, problem: HealthProblem | undefined): BackupReport =>
  problem === undefined
    ? { standing, problems: [] }
    : { standing: { ...standing, problem: formatCauseAndFix(problem) }, problems: [problem] };

export type BackupStatusDependencies = Pick<BackupDependencies, "host" | "state" | "paths">;

/**
 * Returns a function that asks systemd, which runs the timer, when the backup after the one at `lastMs` is due. The
 * result is cached until the next backup, and is undefined if the schedule never fires again.
 */
export function createDueTimeReader({ host, state, paths }: BackupStatusDependencies) {
  let cached: { readonly question: string; readonly due: string | undefined } | undefined;
  return async (schedule: string, lastMs: number): Promise<string | undefined> => {
    // The modification time of the persisted timer file shows when the schedule last changed.
    const timer = await host.files.stat(BACKUP_TIMER_PATH.replace("/etc", paths.keptEtc));
    const scheduledMs = (timer.ok ? timer.value?.mtimeMs : undefined) ?? state.baseline.get()?.atMs ?? 0;
    // A time from a clock that was ahead would hide every missed backup until then, so the hour of this boot replaces it.
    const nowMs = host.clock.nowMs();
    const bootMs = Math.floor((nowMs - host.clock.monotonicMs()) / HOUR_MS) * HOUR_MS + HOUR_MS;
    const sinceMs = Math.max(...[scheduledMs, lastMs].map((atMs) => (atMs > nowMs + HOUR_MS ? bootMs : atMs)));
    const question = `${sinceMs} ${schedule}`;
    if (cached?.question === question) return cached.due;
    const due = await queryNextRun(host, schedule, sinceMs);
    if (!due.ok) throw new Error(due.error.message);
    cached = { question, due: due.value };
    return cached.due;
  };
}

/** Returns a function that reads the backup status. That function rejects if the next due time cannot be determined. */
export function createBackupStatusReader(ports: BackupStatusDependencies) {
  const { host, state } = ports;
  const readDueTime = createDueTimeReader(ports);
  return async (document: Document | undefined): Promise<BackupReport | undefined> => {
    const baseline = state.baseline.get();
    if (document?.backup === undefined || document.role === "worker" || baseline === undefined) return undefined;
    const { schedule, recipients, s3, receiver } = document.backup;
    const { good, failed } = readScheduledBackupRecord(state);
    const status = { schedule, ...(good && { good }), ...((s3 ?? receiver) === undefined && { isLocalOnly: true }) };
    if (usableAgeRecipients(recipients).length === 0) {
      return toReport(status, {
        code: "backup-missed",
        cause: NO_BACKUP_KEY_ERROR.message,
        fix: NO_BACKUP_KEY_ERROR.hint,
      });
    }
    const due = await readDueTime(schedule, good === undefined ? 0 : Date.parse(good.at));
    const isOverdue = due !== undefined && host.clock.nowMs() > Date.parse(due) + OVERDUE_GRACE_MS;
    const overdue = isOverdue ? `the backup due at ${due} was not created` : undefined;
    const misdated =
      good !== undefined && isInTheFuture(Date.parse(good.at), host.clock.nowMs())
        ? `the last backup is dated ${stripMilliseconds(good.at)}, which is in the future`
        : undefined;
    const standing = { ...status, ...(due && { due }) };
    if (failed !== undefined) {
      const cause = `the last run failed at ${stripMilliseconds(failed.at)}: ${failed.reason}`;
      return toReport(standing, { code: "backup-failed", cause, summary: `the last backup failed: ${failed.reason}` });
    }
    if (due === undefined) return toReport(standing, NO_FUTURE_RUN_PROBLEM);
    const cause = overdue ?? misdated;
    return toReport(standing, cause === undefined ? undefined : { code: "backup-missed", cause });
  };
}
