/** Reports the state of scheduled backups for the node status. */
import { usableAgeRecipients } from "../../config/age-key.ts";
import type { Document } from "../../config/document.ts";
import type { BackupStanding } from "../../api/backup.ts";
import { BACKUP_TIMER_PATH } from "../../render/backup-timer.ts";
import { type BackupDependencies, NO_BACKUP_KEY_ERROR } from "./model.ts";
import { readScheduledBackupRecord } from "./records.ts";

/** This grace period is longer than a scheduled backup can wait for other operations and then take to run. */
const OVERDUE_GRACE_MS = 2 * 60 * 60_000;

const stripMilliseconds = (at: string): string => at.replace(/\.\d+Z$/, "Z");

/** Returns a function that reads the backup status. That function rejects if the next due time cannot be determined. */
export function createBackupStatusReader({ host, state, paths }: Pick<BackupDependencies, "host" | "state" | "paths">) {
  let cached: { readonly question: string; readonly due: string | undefined } | undefined;
  /**
   * Asks systemd, which runs the timer, when the next backup is due. The result is cached until the next backup.
   * Returns undefined if the schedule never fires again.
   */
  async function findNextDueTime(schedule: string, sinceMs: number): Promise<string | undefined> {
    const argv = ["systemd-analyze", "calendar", `--base-time=@${Math.floor(sinceMs / 1000)}`, "--", schedule];
    const question = argv.join(" ");
    if (cached?.question === question) return cached.due;
    const { exitCode, stdout } = await host.exec({ argv, timeoutMs: 20_000 });
    if (exitCode !== 0) throw new Error(`${question} failed`);
    const [, day, time] = /Next elapse:[^]*?(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/.exec(stdout) ?? [];
    cached = { question, due: day === undefined ? undefined : `${day}T${time}Z` };
    return cached.due;
  }

  return async (document: Document | undefined): Promise<BackupStanding | undefined> => {
    const baseline = state.baseline.get();
    if (document?.backup === undefined || baseline === undefined) return undefined;
    const { schedule, recipients } = document.backup;
    const { good, failed } = readScheduledBackupRecord(state);
    const status = { schedule, ...(good && { good }) };
    if (usableAgeRecipients(recipients).length === 0) {
      return { ...status, problem: `${NO_BACKUP_KEY_ERROR.message}; ${NO_BACKUP_KEY_ERROR.hint}` };
    }
    // The modification time of the persisted timer file shows when the schedule last changed.
    const timer = await host.files.stat(BACKUP_TIMER_PATH.replace("/etc", paths.keptEtc));
    const scheduledMs = (timer.ok ? timer.value?.mtimeMs : undefined) ?? baseline.atMs;
    const due = await findNextDueTime(schedule, Math.max(scheduledMs, good === undefined ? 0 : Date.parse(good.at)));
    const isOverdue = due !== undefined && host.clock.nowMs() > Date.parse(due) + OVERDUE_GRACE_MS;
    const overdue = isOverdue ? `the backup due at ${due} was not created` : undefined;
    if (due === undefined && failed === undefined) {
      return {
        ...status,
        problem: "the backup schedule has no future run time; correct backup.schedule and apply the document",
      };
    }
    const problem =
      failed === undefined ? overdue : `the last run failed at ${stripMilliseconds(failed.at)}: ${failed.reason}`;
    return {
      ...status,
      ...(due && { due }),
      ...(problem && { problem: `${problem}; run \`cctl backup run NODE\` to create a backup now` }),
    };
  };
}
