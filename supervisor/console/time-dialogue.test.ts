import { expect, test } from "bun:test";
import type { Input } from "./dialogue.ts";
import { keysLine } from "./frame.ts";
import type { TimeTurn } from "./time-dialogue.ts";
import { beginTime, stepTime } from "./time-dialogue.ts";
import { readTyped } from "./typed.ts";

function script(inputs: readonly (string | Input)[]): readonly TimeTurn[] {
  const turns = [beginTime("n1")];
  for (const each of inputs) {
    const state = turns.at(-1)?.state;
    if (state === undefined) throw new Error("it was over before");
    turns.push(stepTime(state, typeof each === "string" ? readTyped(each) : each));
  }
  return turns;
}
const answer = (json: unknown): Input => ({ kind: "answer", answer: { ok: true, json } });
const wrong = answer({ now: "1970-01-01T00:03:00.000Z", synchronized: false });

test("a machine that waited for the right time could be told it by nobody who stood before it", () => {
  const set = answer({ now: "2026-12-24T21:30:02.000Z", synchronized: false });
  const turns = script([wrong, "2026-12-24 21:30", "n1", set]);
  expect(turns[1]?.lines[0]).toBe("the clock says 1970-01-01 00:03 UTC, and no time server keeps it");
  expect(turns[2]?.lines).toContain("type: n1");
  expect(turns[3]?.request).toEqual({ method: "POST", path: "/v1/time", body: { time: "2026-12-24T21:30:00.000Z" } });
  expect([turns[4]?.state, turns[4]?.lines]).toEqual([undefined, ["the clock says 2026-12-24 21:30 UTC"]]);
});

test("what is no time asks again, and another name than the node's sets nothing", () => {
  for (const typed of [
    "",
    "21:30",
    "24.12.2026 21:30",
    "2026-02-30 12:00",
    "2026-12-24 25:00",
    "2026-12-24 21:30 CET",
  ]) {
    expect([typed, script([wrong, typed]).at(-1)?.state?.at]).toEqual([typed, "time"]);
  }
  for (const inputs of [["q"], ["2026-12-24 21:30", "n2"], ["2026-12-24 21:30", "q"]]) {
    const last = script([wrong, ...inputs]).at(-1);
    expect([last?.state, last?.request, last?.lines.at(-1)]).toEqual([undefined, undefined, "nothing was changed"]);
  }
});

test("a time server's clock stays; a later time that was confirmed once is taken back by name", () => {
  const now = "2026-12-24T21:30:00.000Z";
  expect(script([answer({ now, synchronized: true })]).at(-1)?.state).toBeUndefined();
  const turns = script([answer({ now, synchronized: true, latest: "2031-01-01T00:00:00.000Z" }), "n1"]);
  expect(turns[1]?.lines.join(" ")).toContain("2031-01-01 00:00 UTC");
  expect(turns[2]?.request).toEqual({ method: "POST", path: "/v1/time", body: { time: now } });
});

test("the key is shown while the clock holds the first boot back", () => {
  const view = { version: "1", hostname: "n1", addresses: [], events: [] };
  const bootstrap = {
    kind: "bootstrap",
    state: "running",
    message: "waiting for the right time: the clock says",
  } as const;
  expect(keysLine({ ...view, bootstrap })).toContain(" s set time,");
  expect(keysLine({ ...view, bootstrap })).toHaveLength(
    "keys: l log, d disks, n network, s set time, t retry, p power, Enter".length,
  );
  expect(keysLine(view)).not.toContain("set time");
});
