import type { Host } from "../../kit/ports.ts";

export interface Rounds {
  readonly host: Pick<Host, "clock">;
  readonly say: (line: string) => void;
  /** Completes "… could not be watched". */
  readonly what: string;
  readonly pollMs: number;
  readonly round: () => Promise<void>;
}

/** One look after another until the signal. What fails is said, and tried again at the next look. */
export async function lookAgainAndAgain(
  { host, say, what, pollMs, round }: Rounds,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await round();
    } catch (thrown) {
      say(`${what} could not be watched: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
    }
    await host.clock.sleep(pollMs, signal);
  }
}
