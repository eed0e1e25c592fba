import { uptime } from "node:os";

import type { Clock } from "../core/ports.ts";

/** The start time of this process, in milliseconds since boot. */
const startedAtMs = uptime() * 1000 - performance.now();

export const realClock: Clock = {
  nowMs: () => Date.now(),
  // The runtime's clocks count from process start, but this one must keep counting across a daemon restart.
  monotonicMs: () => startedAtMs + performance.now(),
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted === true) {
        resolve();
        return;
      }
      const done = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", done);
        resolve();
      };
      const timer = setTimeout(done, ms);
      signal?.addEventListener("abort", done, { once: true });
    }),
};
