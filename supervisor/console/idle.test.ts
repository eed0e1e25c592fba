import { expect, test } from "bun:test";
import { nodePaths } from "../../lib/core/paths.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { waitForConsoleRefresh, waitForFirstBootProgress, readDatabaseChangeStamp } from "./idle.ts";

/** Returns the second since the boot at which a pause that begins at `fromSecond` ends. */
async function wakeSecond(fromSecond: number, { changesAt = Infinity, typesAt = Infinity } = {}): Promise<number> {
  const { clock } = fakeHost();
  const second = (): number => clock.monotonicMs() / 1000;
  await clock.sleep((fromSecond - second()) * 1000);
  const terminal = {
    hasLine: () => second() >= typesAt,
    pause: (ms: number) => clock.sleep(Math.min(ms, (typesAt - second()) * 1000)),
  };
  await waitForConsoleRefresh(terminal, { clock }, async () => second() < changesAt);
  return second();
}

test("wakes all consoles of an unchanged node together, once a minute", async () => {
  expect([await wakeSecond(60), await wakeSecond(61), await wakeSecond(113)]).toEqual([120, 120, 120]);
});

test("wakes within 15 seconds of a change, and immediately on input", async () => {
  expect(await wakeSecond(61, { changesAt: 76 })).toBe(90);
  expect(await wakeSecond(61, { typesAt: 80 })).toBe(80);
});

test("changes the stamp when the database's write-ahead log is written", async () => {
  const [host, paths] = [fakeHost(), nodePaths()];
  host.put(`${paths.database}-wal`, "one");
  const before = await readDatabaseChangeStamp(host, paths);
  await host.clock.sleep(1000);
  expect(await readDatabaseChangeStamp(host, paths)).toBe(before);
  host.put(`${paths.database}-wal`, "two");
  expect(await readDatabaseChangeStamp(host, paths)).not.toBe(before);
});

test.each([
  ["at once after progress", { progressAtMs: 0 }, 0],
  ["within two seconds of later progress", { progressAtMs: 5_000 }, 6_000],
  ["on input", { inputAtMs: 4_000 }, 4_000],
  ["after a quarter of a minute without either", {}, 16_000],
])("refreshes during a first boot %s", async (_name, events: { progressAtMs?: number; inputAtMs?: number }, wakeMs) => {
  const { clock } = fakeHost();
  const startMs = clock.monotonicMs();
  const isPast = (atMs = Infinity): boolean => clock.monotonicMs() - startMs >= atMs;
  const terminal = { hasLine: () => isPast(events.inputAtMs), pause: (ms: number) => clock.sleep(ms) };
  await waitForFirstBootProgress(terminal, { clock }, async () => isPast(events.progressAtMs));
  expect(clock.monotonicMs() - startMs).toBe(wakeMs);
});
