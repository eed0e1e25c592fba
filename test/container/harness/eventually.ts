/** Waits for a condition in a cluster whose API may be temporarily down. */
import { until } from "../../../sandbox/until.ts";

const LIMIT_MS = 240_000;
const MIN_PAUSE_MS = 500;
const MAX_EXTRA_PAUSE_MS = 2000;

/**
 * Like `until`, but also retries while `check` throws. A timeout reports the last error. Most checks start cctl or
 * kubectl, so the pause grows by a fifth of the time that has passed.
 */
export async function eventually<T>(what: string, check: () => Promise<T | undefined | false>): Promise<T> {
  const startedMs = performance.now();
  let lastError: unknown;
  const attempt = async (): Promise<T | undefined | false> => {
    await Bun.sleep(Math.min((performance.now() - startedMs) / 5, MAX_EXTRA_PAUSE_MS));
    return await check().catch((error: unknown) => void (lastError = error));
  };
  return await until(what, attempt, { limitMs: LIMIT_MS, everyMs: MIN_PAUSE_MS }).catch((error: unknown) => {
    throw new Error(`${String(error)}\n${lastError instanceof Error ? lastError.message : ""}`);
  });
}
