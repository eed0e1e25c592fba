import { quoteUserText } from "./codes.ts";

/** Reasons why an OnCalendar expression is invalid. Each is printed after "not an OnCalendar expression:". */
export const onCalendarErrorMessages = {
  empty: "the value is empty",
  timeZone: (text: string): string => `${quoteUserText(text)} is not a known time zone`,
  word: (text: string): string => `${quoteUserText(text)} is neither a weekday nor a shorthand such as daily`,
  parts: (text: string): string => `${quoteUserText(text)} has more parts than a date and a time`,
  date: (text: string): string => `${quoteUserText(text)} is neither a date (YYYY-MM-DD) nor a time (HH:MM)`,
  year: (text: string): string => `${quoteUserText(text)} is not a valid year`,
  month: (text: string): string => `${quoteUserText(text)} is not a valid month (1 to 12)`,
  day: (text: string, last: number): string => `${quoteUserText(text)} is not a valid day (1 to ${last})`,
  time: (text: string): string => `${quoteUserText(text)} is not a valid time (HH:MM or HH:MM:SS)`,
  hour: (text: string): string => `${quoteUserText(text)} is not a valid hour (0 to 23)`,
  minute: (text: string): string => `${quoteUserText(text)} is not a valid minute (0 to 59)`,
  second: (text: string): string => `${quoteUserText(text)} is not a valid second (0 to 59)`,
};

/** Every text about a schedule includes this, because people expect their local time. */
export const SCHEDULE_ZONE_NOTE = "in UTC unless it names a zone, as in Sun 04:00 America/Los_Angeles";

export const scheduleHints = {
  examples: `e.g. daily or Mon..Fri 22:30 (systemd.time(7), not cron); a schedule is ${SCHEDULE_ZONE_NOTE}`,
  write: (schedule: string): string => `write ${quoteUserText(schedule)}; a schedule is ${SCHEDULE_ZONE_NOTE}`,
  timeZoneKey:
    "a node's clock is always in UTC; put the zone in upgrades.schedule or backup.schedule, as in Sun 04:00 America/Los_Angeles",
};
