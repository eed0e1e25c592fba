import { realClock } from "../lib/host/clock.ts";
import { pollUntil } from "../lib/wait/poll.ts";

/**
 * Polls until `probe` returns something other than undefined or false. Every wait for k0s or a machine must poll like
 * this. The timeout error names `what`.
 */
export async function until<T>(
  what: string,
  probe: () => Promise<T | undefined | false>,
  { limitMs = 60_000, everyMs = 100 }: { readonly limitMs?: number; readonly everyMs?: number } = {},
): Promise<T> {
  const isFound = (result: T | undefined | false): result is T => result !== undefined && result !== false;
  const found = await pollUntil(realClock, { intervalMs: everyMs, timeoutMs: limitMs }, probe, isFound);
  if (isFound(found)) return found;
  throw new Error(`timed out after ${limitMs / 1000} s waiting for: ${what}`);
}
