import { afterEach, beforeEach, expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { realClock } from "../../lib/host/clock.ts";
import { type Site, openSite, sessionOf } from "../../test/support/ui.ts";
import { LOOK_EVERY_MS } from "./fleet.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(60_000);

let site: Site;
/** Time passes for cctl only where a test says so. */
let nowMs = 0;
const pass = (ms: number): void => void (nowMs += ms);
beforeEach(async () => {
  nowMs = Date.now();
  site = await openSite({ ...realClock, nowMs: () => nowMs, monotonicMs: () => nowMs });
});
afterEach(() => site.close());

test("a node that hangs holds up no other, is asked once, and is not called well", async () => {
  const { status } = (await site.addNode("slow")).services;
  await site.addNode("quick");
  const answer = await status.node();
  const held = Promise.withResolvers<typeof answer>();
  const asked = spyOn(status, "recent").mockReturnValue(held.promise);
  const session = await sessionOf(await site.ui());
  expect((await session.row("quick")).state.word).toBe("healthy");
  pass(LOOK_EVERY_MS.atRest);
  await session.row("quick", ({ looks }) => looks > 1);
  expect((await session.overview()).verdict).toEqual({
    word: "No verdict so far: slow has not answered yet.",
    tone: "quiet",
  });
  held.resolve(answer);
  await session.row("slow");
  expect(asked).toHaveBeenCalledTimes(1);
  expect((await session.overview()).verdict.word).toBe("All is well: quick and slow are healthy and in sync.");
});

test("a node is asked only while a page asks, once for all pages; what is old is not called well", async () => {
  const asked = spyOn((await site.addNode("n1")).services.status, "recent");
  const ui = await site.ui();
  const pages = [await sessionOf(ui), await sessionOf(ui)] as const;
  expect(asked).not.toHaveBeenCalled();
  for (const page of pages) await page.row("n1");
  for (const page of pages) await page.call("view", { node: (await page.row("n1")).address, view: "status" });
  expect(asked).toHaveBeenCalledTimes(1);
  pass(3_600_000);
  expect((await pages[0].overview()).verdict.tone).toBe("quiet");
  await pages[1].row("n1", ({ looks }) => looks === 2);
  expect(asked).toHaveBeenCalledTimes(2);
});

test("a node that is enrolled meanwhile gets its row", async () => {
  await site.addNode("n1");
  const session = await sessionOf(await site.ui());
  await session.row("n1");
  await site.addNode("n2");
  expect((await session.row("n2")).state.word).toBe("healthy");
});
