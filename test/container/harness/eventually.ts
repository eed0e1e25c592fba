/** Waits for a condition in a cluster whose API may be temporarily down. */
import { until } from "../../../sandbox/until.ts";

const LIMIT_MS = 240_000;

/** Like `until`, but also retries while `check` throws. A timeout reports the last error. */
export async function eventually<T>(what: string, check: () => Promise<T | undefined | false>): Promise<T> {
  let lastError: unknown;
  const attempt = (): Promise<T | undefined | false> => check().catch((error: unknown) => void (lastError = error));
  return await until(what, attempt, { limitMs: LIMIT_MS, everyMs: 1000 }).catch((error: unknown) => {
    throw new Error(`${String(error)}\n${lastError instanceof Error ? lastError.message : ""}`);
  });
}
