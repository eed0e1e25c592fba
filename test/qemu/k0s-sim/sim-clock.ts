/**
 * Times the simulator's waits, which by default last as long as those observed in the real k0s. A test that cannot
 * spend minutes sets the `speed` fault (simulator.ts) to a speed-up factor, or K0S_SIM_SPEED, which leaves no file.
 */
import { readSimFault } from "./simulator.ts";

function readSpeedFactor(): number {
  const factor = Number(readSimFault("speed") ?? process.env["K0S_SIM_SPEED"] ?? "1");
  return factor > 0 ? factor : 1;
}

export const sleepScaled = (ms: number): Promise<void> => Bun.sleep(ms / readSpeedFactor());

/**
 * Returns a clock in milliseconds that runs at the simulator's speed. A change of speed applies from the next reading.
 */
export function createScaledClock(monotonicMs: () => number = () => performance.now()): () => number {
  let atMs = 0;
  let lastReadMs = monotonicMs();
  return () => {
    const nowMs = monotonicMs();
    atMs += (nowMs - lastReadMs) * readSpeedFactor();
    lastReadMs = nowMs;
    return atMs;
  };
}

export interface SimPollLoop {
  stop(): void;
}

/** Calls `poll` immediately and then repeatedly. An error is passed to `onError` and does not stop the loop. */
export function startSimPollLoop(everyMs: number, poll: () => void, onError: (error: unknown) => void): SimPollLoop {
  let isRunning = true;
  void (async () => {
    while (isRunning) {
      try {
        poll();
      } catch (error) {
        onError(error);
      }
      await sleepScaled(everyMs);
    }
  })();
  return {
    stop: () => {
      isRunning = false;
    },
  };
}
