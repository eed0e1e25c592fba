/** How it stands with the schedule's backups, for the status. */
import { usableRecipients } from "../../config/age-key.ts";
import type { Document } from "../../config/document.ts";
import type { BackupStanding } from "../../api/backup.ts";
import { BACKUP_TIMER } from "../../provision/parts/backup-timer.ts";
import { type BackupPorts, NO_RECIPIENTS } from "./model.ts";
import { readRecord } from "./records.ts";

/** Longer than the timer's backup waits for its turn and then takes. */
const GRACE_MS = 2 * 60 * 60_000;

const inSeconds = (at: string): string => at.replace(/\.\d+Z$/, "Z");

/** Rejects where it can't be told when one is due. */
export function standingReader({ host, state, paths }: Pick<BackupPorts, "host" | "state" | "paths">) {
  let known: { readonly question: string; readonly due: string | undefined } | undefined;
  /** systemd is asked, which runs the timer; once for each backup. Undefined: never again. */
  async function dueAfter(schedule: string, sinceMs: number): Promise<string | undefined> {
    const argv = ["systemd-analyze", "calendar", `--base-time=@${Math.floor(sinceMs / 1000)}`, "--", schedule];
    const question = argv.join(" ");
    if (known?.question === question) return known.due;
    const { exitCode, stdout } = await host.exec({ argv, timeoutMs: 20_000 });
    if (exitCode !== 0) throw new Error(`${question} failed`);
    const [, day, time] = /Next elapse:[^]*?(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/.exec(stdout) ?? [];
    known = { question, due: day === undefined ? undefined : `${day}T${time}Z` };
    return known.due;
  }

  return async (document: Document | undefined): Promise<BackupStanding | undefined> => {
    const baseline = state.baseline.get();
    if (document?.backup === undefined || baseline === undefined) return undefined;
    const { schedule, recipients } = document.backup;
    const { good, failed } = readRecord(state);
    const standing = { schedule, ...(good && { good }) };
    if (usableRecipients(recipients).length === 0) {
      return { ...standing, problem: `${NO_RECIPIENTS.message}; ${NO_RECIPIENTS.hint}` };
    }
    // The timer's kept file is as old as the schedule.
    const timer = await host.files.stat(BACKUP_TIMER.replace("/etc", paths.keptEtc));
    const scheduledMs = (timer.ok ? timer.value?.mtimeMs : undefined) ?? baseline.atMs;
    const due = await dueAfter(schedule, Math.max(scheduledMs, good === undefined ? 0 : Date.parse(good.at)));
    const isOverdue = due !== undefined && host.clock.nowMs() > Date.parse(due) + GRACE_MS;
    const overdue = isOverdue ? `one was due at ${due}, and none was made` : undefined;
    if (due === undefined && failed === undefined) {
      return { ...standing, problem: "the schedule has no time to come; correct backup.schedule and apply it" };
    }
    const problem = failed === undefined ? overdue : `failed at ${inSeconds(failed.at)}: ${failed.reason}`;
    return {
      ...standing,
      ...(due && { due }),
      ...(problem && { problem: `${problem}; \`cctl backup run NODE\` makes one now` }),
    };
  };
}
