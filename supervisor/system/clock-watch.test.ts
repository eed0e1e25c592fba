import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { CLOCK_SET_MARKER_PATH } from "../../provision/machine/read-clock.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { CLOCK_SUSPECT_PATH, findClockProblems, isRetentionPaused } from "../node/clock-problem.ts";
import { createClockWatcher } from "./clock-watch.ts";

function bootWith(verdict: string | undefined) {
  const host = fakeHost({ units: { "corium-clock-wait.service": { activeState: "activating" } } });
  const node = { host, state: createInMemoryState() };
  if (verdict !== undefined) host.put(CLOCK_SUSPECT_PATH, verdict);
  const { round } = createClockWatcher({ ...node, memoryPath: "/run/corium/clock.json", emit: () => undefined });
  const inspect = async () => {
    await round();
    await round();
    return {
      health: asChecksWithFixes(await findClockProblems(node))
        .map(({ message }) => message)
        .join(),
      isPaused: await isRetentionPaused(node),
      events: node.state.events.last().map(({ kind }) => kind),
    };
  };
  return { ...node, inspect };
}

test.each([
  ["ahead 86400\n", /jumped ahead .* 1970-01-02.*k0s waits.*backups are not deleted.*the s key/, true],
  ["restored 86400\n", /hardware clock read 1970-01-02.*k0s waits.*the s key/, false],
  ["restored 0\n", /no hardware clock/, false],
])("reports the verdict %j until an operator sets the clock", async (verdict, message, isPaused) => {
  const { host, inspect } = bootWith(verdict);
  expect(await inspect()).toEqual({ health: expect.stringMatching(message), isPaused, events: ["clock-suspect"] });
  host.put(CLOCK_SET_MARKER_PATH, "");
  expect(await inspect()).toEqual({ health: "", isPaused: false, events: ["clock-suspect", "clock-ok"] });
});

test("records a wrong clock that NTP corrected before the daemon started, and nothing at an ordinary boot", async () => {
  const healthy = { health: "", isPaused: false };
  expect(await bootWith("ahead 1\nverified\n").inspect()).toEqual({
    ...healthy,
    events: ["clock-suspect", "clock-ok"],
  });
  expect(await bootWith(undefined).inspect()).toEqual({ ...healthy, events: [] });
});

test.each([
  ["ahead 1\n", true],
  ["ahead 1\nverified\n", false],
])("the event for the verdict %j has a fix only while the clock is wrong", async (verdict, hasFix) => {
  const { state, inspect } = bootWith(verdict);
  await inspect();
  expect(state.events.last()[0]?.message.includes("`cctl time set`")).toBe(hasFix);
});
