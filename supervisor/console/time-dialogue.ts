/**
 * Pure state machine for the console key `s`, which lets the operator set the clock of a machine that has no NTP server
 * and no clock battery.
 */
import type { TimeAnswer } from "../../api/wire.ts";
import type { Input, Turn } from "./dialogue.ts";
import { ask, isCancel, isTyped, NOTHING_CHANGED, over, shown } from "./dialogue.ts";
import type { ApiRequest } from "./request.ts";

export type TimeState = { readonly name: string } & (
  | { readonly at: "looking" }
  | { readonly at: "time"; readonly now: string }
  | { readonly at: "confirm"; readonly now: string; readonly time: string }
  | { readonly at: "sent" }
);

export type TimeTurn = Turn<TimeState, ApiRequest>;

export const beginTime = (name: string): TimeTurn => ({
  state: { at: "looking", name },
  lines: ["looking at the clock"],
  request: { method: "GET", path: "/v1/time" },
});

export function stepTime(state: TimeState, input: Input): TimeTurn {
  if (input.kind === "answer") return handleResponse(state, input);
  if (isCancel(input)) return over(NOTHING_CHANGED);
  const { name } = state;
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "time": {
      const time = input.kind === "text" ? parseTypedTime(input.text) : undefined;
      if (time === undefined) return promptForTime(name, state.now);
      return {
        state: { at: "confirm", name, now: state.now, time },
        lines: shown([
          `this will set the clock from ${formatUtcMinute(state.now)} to ${formatUtcMinute(time)}`,
          ask(name),
          "(or q to go back)",
        ]),
      };
    }
    case "confirm":
      if (!isTyped(input, name)) return over(`that is not ${name}`, NOTHING_CHANGED);
      return {
        state: { at: "sent", name },
        lines: ["setting the clock"],
        request: { method: "POST", path: "/v1/time", body: { time: state.time } },
      };
  }
}

function handleResponse(state: TimeState, { answer }: Input & { readonly kind: "answer" }): TimeTurn {
  if (!answer.ok) return over(...answer.lines);
  const { now, synchronized, latest } = answer.json as TimeAnswer;
  if (state.at === "sent") return over(`the clock says ${formatUtcMinute(now)}`);
  if (!synchronized) return promptForTime(state.name, now);
  const synchronizedMessage = `a time server keeps the clock, which says ${formatUtcMinute(now)}`;
  if (latest === undefined) return over(synchronizedMessage, NOTHING_CHANGED);
  return {
    state: { at: "confirm", name: state.name, now, time: now },
    lines: shown([
      `${synchronizedMessage}; certificates are judged by ${formatUtcMinute(latest)}, which was confirmed once`,
      "if that was wrong, they are judged by the clock again:",
      ask(state.name),
      "(or q to go back)",
    ]),
  };
}

const promptForTime = (name: string, now: string): TimeTurn => ({
  state: { at: "time", name, now },
  lines: shown([
    `the clock says ${formatUtcMinute(now)}, and no time server keeps it`,
    "type the right time in UTC, like 2026-01-31 12:00 (or q to go back):",
  ]),
});

/** Returns the typed time as an ISO string, or undefined if the format is wrong or the date does not exist. */
function parseTypedTime(text: string): string | undefined {
  const [, day, time] = /^(\d{4}-\d{2}-\d{2})[T ]+(\d{2}:\d{2}(?::\d{2})?) *(?:Z|UTC)?$/i.exec(text) ?? [];
  const at = new Date(`${day}T${time}Z`);
  if (Number.isNaN(at.getTime())) return undefined;
  const iso = at.toISOString();
  return iso.startsWith(day ?? "") ? iso : undefined;
}

const formatUtcMinute = (iso: string): string => `${iso.slice(0, 16).replace("T", " ")} UTC`;
