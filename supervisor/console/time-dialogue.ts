/** `s`: the clock is set by whoever stands before the machine, for one without a time server and a battery. Pure. */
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
  if (input.kind === "answer") return answered(state, input);
  if (isCancel(input)) return over(NOTHING_CHANGED);
  const { name } = state;
  switch (state.at) {
    case "looking":
    case "sent":
      return { state, lines: [] };
    case "time": {
      const time = input.kind === "text" ? readTime(input.text) : undefined;
      if (time === undefined) return askTime(name, state.now);
      return {
        state: { at: "confirm", name, now: state.now, time },
        lines: shown([
          `this will set the clock from ${inWords(state.now)} to ${inWords(time)}`,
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

function answered(state: TimeState, { answer }: Input & { readonly kind: "answer" }): TimeTurn {
  if (!answer.ok) return over(...answer.lines);
  const { now, synchronized, latest } = answer.json as TimeAnswer;
  if (state.at === "sent") return over(`the clock says ${inWords(now)}`);
  if (!synchronized) return askTime(state.name, now);
  const kept = `a time server keeps the clock, which says ${inWords(now)}`;
  if (latest === undefined) return over(kept, NOTHING_CHANGED);
  return {
    state: { at: "confirm", name: state.name, now, time: now },
    lines: shown([
      `${kept}; certificates are judged by ${inWords(latest)}, which was confirmed once`,
      "if that was wrong, they are judged by the clock again:",
      ask(state.name),
      "(or q to go back)",
    ]),
  };
}

const askTime = (name: string, now: string): TimeTurn => ({
  state: { at: "time", name, now },
  lines: shown([
    `the clock says ${inWords(now)}, and no time server keeps it`,
    "type the right time in UTC, like 2026-01-31 12:00 (or q to go back):",
  ]),
});

/** The typed time, if it has the wanted form and names a day that exists. */
function readTime(text: string): string | undefined {
  const [, day, time] = /^(\d{4}-\d{2}-\d{2})[T ]+(\d{2}:\d{2}(?::\d{2})?) *(?:Z|UTC)?$/i.exec(text) ?? [];
  const at = new Date(`${day}T${time}Z`);
  if (Number.isNaN(at.getTime())) return undefined;
  const iso = at.toISOString();
  return iso.startsWith(day ?? "") ? iso : undefined;
}

const inWords = (iso: string): string => `${iso.slice(0, 16).replace("T", " ")} UTC`;
