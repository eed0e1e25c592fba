/** Schedules events on a fake host that happen while a watcher sleeps. */
import type { FakeHost } from "./fake-host.ts";

/** A list of actions, in order, each with the number of seconds from now at which it runs. */
export type Timeline = readonly (readonly [seconds: number, then: () => void])[];

/**
 * Wraps a host so that each action runs before the sleep that reaches its time returns. A watcher therefore never gets
 * ahead of the timeline, however fast the fake clock runs.
 */
export function withTimeline(host: FakeHost, plan: Timeline): FakeHost {
  const startMs = host.clock.monotonicMs();
  const remaining = [...plan];
  const runDueActions = (): void => {
    for (;;) {
      const [first] = remaining;
      if (first === undefined || host.clock.monotonicMs() - startMs < first[0] * 1_000) return;
      remaining.shift();
      first[1]();
    }
  };
  runDueActions();
  const sleep: FakeHost["clock"]["sleep"] = async (ms, signal) => {
    await host.clock.sleep(ms, signal);
    runDueActions();
  };
  return { ...host, clock: { ...host.clock, sleep } };
}
