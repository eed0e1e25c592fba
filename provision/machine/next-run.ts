/** Asks systemd, which runs the timers, when a schedule fires next. */
import { formatRunTime } from "../../api/messages/next-run.ts";
import { getAutoUpgradeAction } from "../../config/auto-upgrade-action.ts";
import type { Document } from "../../config/document.ts";
import { DEFAULT_UPGRADE_SCHEDULE } from "../../config/schema/upgrades.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { renderBackupTimer } from "../../render/backup-timer.ts";
import { UPGRADE_JITTER_HOURS, UPGRADE_TIMER_UNIT } from "../../render/timers.ts";

const TIMEOUT_MS = 20_000;

function parseUtcTime(text: string): string | undefined {
  const [, day, time] = /(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/.exec(text) ?? [];
  return day === undefined ? undefined : `${day}T${time}Z`;
}

/** Returns the first time after `sinceMs` that matches a schedule, or undefined if there is none. */
export async function queryNextRun(
  host: Pick<Host, "exec">,
  schedule: string,
  sinceMs: number,
): Promise<Result<string | undefined, AppError>> {
  const argv = ["systemd-analyze", "calendar", `--base-time=@${Math.floor(sinceMs / 1000)}`, "--", schedule];
  const { exitCode, stdout } = await host.exec({ argv, timeoutMs: TIMEOUT_MS });
  if (exitCode !== 0) return fail("systemd", `${argv.join(" ")} failed`);
  return ok(parseUtcTime(stdout.split("Next elapse:")[1] ?? ""));
}

/** Returns when the upgrade timer fires next, including this machine's delay. It has no such time during a run. */
export async function queryNextUpgradeRun(host: Pick<Host, "exec">): Promise<string | undefined> {
  const argv = ["systemctl", "show", "--property=NextElapseUSecRealtime", "--", UPGRADE_TIMER_UNIT];
  return parseUtcTime((await host.exec({ argv, timeoutMs: TIMEOUT_MS })).stdout);
}

/**
 * Returns a line of a plan for each timer of a document whose block `isShown`. A line is left out if systemd fails,
 * because the plan is valid without it.
 */
export async function describeNextRuns(
  host: Pick<Host, "exec" | "clock">,
  document: Document,
  isShown: (block: "backup" | "upgrades") => boolean = () => true,
): Promise<readonly string[]> {
  async function describe(subject: string, schedule: string, suffix = ""): Promise<readonly string[]> {
    const next = await queryNextRun(host, schedule, host.clock.nowMs());
    if (!next.ok) return [];
    if (next.value === undefined) return [`next ${subject}: never, because "${schedule}" matches no future time`];
    return [`next ${subject}: ${formatRunTime(next.value, schedule)}${suffix}`];
  }
  const { backup, upgrades } = document;
  const hasBackups = backup !== undefined && renderBackupTimer(document).length > 0;
  const hasUpgrades = getAutoUpgradeAction(upgrades) !== undefined;
  const jitter = upgrades.schedule === DEFAULT_UPGRADE_SCHEDULE ? `, or up to ${UPGRADE_JITTER_HOURS} hours later` : "";
  return [
    ...(hasBackups && isShown("backup") ? await describe("backup", backup.schedule) : []),
    ...(hasUpgrades && isShown("upgrades") ? await describe("upgrade check", upgrades.schedule, jitter) : []),
  ];
}
