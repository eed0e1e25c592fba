import { afterEach, beforeEach, expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { realClock } from "../../lib/host/clock.ts";
import { type UiTestSite, createUiTestSite, openUiSession } from "../../test/support/ui.ts";
import { UI_POLL_INTERVALS_MS } from "./fleet.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);

let site: UiTestSite;
/** cctl's clock advances only when a test advances it. */
let nowMs = 0;
const advanceClock = (ms: number): void => void (nowMs += ms);
beforeEach(async () => {
  nowMs = Date.now();
  site = await createUiTestSite({ ...realClock, nowMs: () => nowMs, monotonicMs: () => nowMs });
});
afterEach(() => site.close());

test("a hanging node blocks no other, is queried only once and is not reported as healthy", async () => {
  const { status } = (await site.addNode("slow")).services;
  await site.addNode("quick");
  const answer = await status.node();
  const held = Promise.withResolvers<typeof answer>();
  const statusSpy = spyOn(status, "recent").mockReturnValue(held.promise);
  const session = await openUiSession(await site.ui());
  expect((await session.row("quick")).state.word).toBe("healthy");
  advanceClock(UI_POLL_INTERVALS_MS.atRest);
  await session.row("quick", ({ pollCount }) => pollCount > 1);
  expect((await session.overview()).verdict).toEqual({
    word: "Loading: slow has not responded yet.",
    tone: "quiet",
  });
  held.resolve(answer);
  await session.row("slow");
  expect(statusSpy).toHaveBeenCalledTimes(1);
  expect((await session.overview()).verdict.word).toBe("OK: quick and slow are healthy and in sync.");
});

test("polls a node only while a page is open, once for all pages, and does not report stale data as healthy", async () => {
  const statusSpy = spyOn((await site.addNode("n1")).services.status, "recent");
  const ui = await site.ui();
  const pages = [await openUiSession(ui), await openUiSession(ui)] as const;
  expect(statusSpy).not.toHaveBeenCalled();
  for (const page of pages) await page.row("n1");
  for (const page of pages) await page.call("view", { node: (await page.row("n1")).address, view: "status" });
  expect(statusSpy).toHaveBeenCalledTimes(1);
  advanceClock(3_600_000);
  expect((await pages[0].overview()).verdict.tone).toBe("quiet");
  await pages[1].row("n1", ({ pollCount }) => pollCount === 2);
  expect(statusSpy).toHaveBeenCalledTimes(2);
});

test("adds a row for a node that is enrolled while the page is open", async () => {
  await site.addNode("n1");
  const session = await openUiSession(await site.ui());
  await session.row("n1");
  await site.addNode("n2");
  expect((await session.row("n2")).state.word).toBe("healthy");
});
