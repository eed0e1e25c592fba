import { findWindowStart, hasHourRange } from "../values/calendar.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { ValidationRuleContext } from "./rule.ts";

/** Refuses a range that looks like a maintenance window. systemd starts a run at every time that it matches. */
export function checkScheduleWindows(context: ValidationRuleContext): void {
  for (const block of ["backup", "upgrades"] as const) {
    const schedule = context.draft[block]?.schedule ?? "";
    const start = findWindowStart(schedule);
    // Hourly backups or downloads during a part of the day are plausible, but hourly reboots are not.
    const reboots = block === "upgrades" && context.draft.upgrades?.automatic === "apply";
    if (start === undefined || (hasHourRange(schedule) && !reboots && !schedule.includes(":*"))) continue;
    context.report([block, "schedule"], crossFieldValidationMessages.scheduleWindow(start, hasHourRange(schedule)));
  }
}
