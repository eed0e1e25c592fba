import type { AppError } from "../../lib/core/app-error.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { err, type Result } from "../../lib/core/result.ts";

const POLL_INTERVAL_MS = 250;

/** Runs `work` for as long as `findObstacle` returns nothing. An obstacle aborts the work, and replaces its error. */
export async function runGuarded<T>(
  clock: Clock,
  findObstacle: () => Promise<AppError | undefined>,
  work: (signal: AbortSignal) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  let obstacle = await findObstacle();
  if (obstacle !== undefined) return err(obstacle);
  const stop = new AbortController();
  const watch = async (): Promise<void> => {
    while (obstacle === undefined) {
      await clock.sleep(POLL_INTERVAL_MS, stop.signal);
      if (stop.signal.aborted) return;
      obstacle = await findObstacle();
    }
  };
  const abort = (): void => stop.abort();
  const [result] = await Promise.all([work(stop.signal).finally(abort), watch().finally(abort)]);
  return result.ok || obstacle === undefined ? result : err(obstacle);
}
