/** The dialogue for `s`, which sets the clock of a machine that has no NTP server and no clock battery. */
import { NOTHING_CHANGED_MESSAGE, confirm, describeFailedChange, promptUntil } from "./dialogue.ts";
import { type ApiDialogue, callApi, queryApi } from "./request.ts";

const HOW_TO_CHECK = "press s on the status screen to read the clock";

export function* startSetTimeDialogue(name: string): ApiDialogue {
  const { now, synchronized, latest } = yield* queryApi({ method: "GET", path: "/v1/time" }, "reading the clock");
  let time = now;
  if (synchronized) {
    const message = `the clock is synchronized by NTP and reads ${formatUtcMinute(now)}`;
    if (latest === undefined) return [message, NOTHING_CHANGED_MESSAGE];
    yield* confirm(
      name,
      `${message}; certificates are checked against ${formatUtcMinute(latest)}, a time that was confirmed earlier`,
      "if the confirmed time was wrong, discard it and use the clock again:",
    );
  } else {
    time = yield* promptUntil(
      [
        `the clock reads ${formatUtcMinute(now)} and is not synchronized by NTP`,
        "type the correct time in UTC, such as 2026-01-31 12:00 (or q to go back):",
      ],
      parseTypedTime,
    );
    yield* confirm(name, `this will set the clock from ${formatUtcMinute(now)} to ${formatUtcMinute(time)}`);
  }
  const set = yield* callApi({ method: "POST", path: "/v1/time", body: { time } }, "setting the clock");
  return set.ok ? [`the clock is now ${formatUtcMinute(set.json.now)}`] : describeFailedChange(set, HOW_TO_CHECK, []);
}

/** Returns the typed time as an ISO string, or undefined if the format is wrong or the date does not exist. */
function parseTypedTime(text: string): string | undefined {
  const [, day, time] = /^(\d{4}-\d{2}-\d{2})[T ]+(\d{2}:\d{2}(?::\d{2})?) *(?:Z|UTC)?$/i.exec(text) ?? [];
  const at = new Date(`${day}T${time}Z`);
  if (Number.isNaN(at.getTime())) return undefined;
  const iso = at.toISOString();
  return iso.startsWith(day ?? "") ? iso : undefined;
}

const formatUtcMinute = (iso: string): string => `${iso.slice(0, 16).replace("T", " ")} UTC`;
