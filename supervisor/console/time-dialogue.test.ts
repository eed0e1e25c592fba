import { expect, test } from "bun:test";
import { playInputs, responseInput } from "../../test/support/play-dialogue.ts";
import { createInMemoryState } from "../../state/open.ts";
import { createStatusTestHost, createTestStatusService, markBootstrapped } from "../../test/support/status-fixture.ts";
import { CLOCK_SUSPECT_PATH } from "../node/clock-problem.ts";
import type { DialogueInput } from "./dialogue.ts";
import { renderKeyHelpLine, renderStatusLines } from "./frame.ts";
import { startSetTimeDialogue } from "./time-dialogue.ts";

const playDialogue = (inputs: readonly (string | DialogueInput)[]) =>
  playInputs(startSetTimeDialogue("n1"), inputs).steps;
const wrongClockResponse = responseInput({ now: "1970-01-01T00:03:00.000Z", synchronized: false });

test("sets the clock to a time typed at the console", () => {
  const set = responseInput({ now: "2026-12-24T21:30:02.000Z", synchronized: false });
  const turns = playDialogue([wrongClockResponse, "2026-12-24 21:30", "n1", set]);
  expect(turns[1]?.lines[0]).toBe("the clock reads 1970-01-01 00:03 UTC and is not synchronized by NTP");
  expect(turns[2]?.lines).toContain("type: n1");
  expect(turns[3]?.request).toEqual({ method: "POST", path: "/v1/time", body: { time: "2026-12-24T21:30:00.000Z" } });
  expect([turns[4]?.isFinal, turns[4]?.lines]).toEqual([true, ["the clock is now 2026-12-24 21:30 UTC"]]);
});

test("prompts again for an invalid time, and sets nothing if the wrong name is typed", () => {
  for (const typed of [
    "",
    "21:30",
    "24.12.2026 21:30",
    "2026-02-30 12:00",
    "2026-12-24 25:00",
    "2026-12-24 21:30 CET",
  ]) {
    expect([typed, playDialogue([wrongClockResponse, typed]).at(-1)?.lines[1]]).toEqual([
      typed,
      expect.stringContaining("type the correct time"),
    ]);
  }
  for (const inputs of [["q"], ["2026-12-24 21:30", "n2"], ["2026-12-24 21:30", "q"]]) {
    const last = playDialogue([wrongClockResponse, ...inputs]).at(-1);
    expect([last?.isFinal, last?.request, last?.lines.at(-1)]).toEqual([true, undefined, "nothing was changed"]);
  }
});

test("leaves a synchronized clock alone, but can revoke a previously confirmed later time", () => {
  const now = "2026-12-24T21:30:00.000Z";
  expect(playDialogue([responseInput({ now, synchronized: true })]).at(-1)?.isFinal).toBe(true);
  const turns = playDialogue([responseInput({ now, synchronized: true, latest: "2031-01-01T00:00:00.000Z" }), "n1"]);
  expect(turns[1]?.lines.join(" ")).toContain("2031-01-01 00:00 UTC");
  expect(turns[2]?.request).toEqual({ method: "POST", path: "/v1/time", body: { time: now } });
});

test("offers the set-time key while a wrong clock blocks the first boot", () => {
  const view = { version: "1", hostname: "n1", addresses: [], events: [] };
  const bootstrap = {
    kind: "bootstrap",
    state: "running",
    message: "waiting for the right time: the clock says",
  } as const;
  expect(renderKeyHelpLine({ ...view, bootstrap })).toContain(" s set time,");
  expect(renderKeyHelpLine({ ...view, bootstrap })).toHaveLength(
    "keys: l log, d disks, n network, s set time, t retry, p power, ? all".length,
  );
  expect(renderKeyHelpLine(view)).not.toContain("set time");
});

test("shows the problem and offers the set-time key if the clock of a node in service is suspect", async () => {
  const state = createInMemoryState();
  markBootstrapped(state);
  const host = createStatusTestHost({});
  host.put(CLOCK_SUSPECT_PATH, "ahead 1\n");
  const node = await createTestStatusService(state, { host }).node();
  const view = { version: "1", hostname: "n1", addresses: [], events: [], node };
  expect(renderKeyHelpLine(view)).toContain(" s set time,");
  expect(renderStatusLines(view)).toContainEqual(expect.stringMatching(/^problem: the clock has jumped ahead/));
});
