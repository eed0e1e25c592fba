import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";

import { realClock } from "./clock.ts";

test("the monotonic clock counts from boot, not from the start of the process", () => {
  const uptimeMs = Number(readFileSync("/proc/uptime", "utf8").split(" ")[0]) * 1000;
  expect(Math.abs(realClock.monotonicMs() - uptimeMs)).toBeLessThan(2_000);
});

test("a sleep ends early when it is aborted", async () => {
  const stop = new AbortController();
  const hasEnded = (sleep: Promise<void>) => Promise.race([sleep.then(() => true), Bun.sleep(1).then(() => false)]);
  const sleep = realClock.sleep(3_600_000, stop.signal);
  expect(await hasEnded(sleep)).toBe(false);
  stop.abort();
  expect(await hasEnded(sleep)).toBe(true);
  expect(await hasEnded(realClock.sleep(3_600_000, stop.signal))).toBe(true);
});
