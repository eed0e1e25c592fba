/** Caches a stage whose result also depends on the outside world, so that it has to be built again from time to time. */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as z from "zod";
import { parseJson } from "../../lib/core/json.ts";
import { BuildError, computeCacheKey, logBuildProgress, runCachedStage } from "./run.ts";

export const MAX_STAGE_AGE_MS = 86_400_000;

export interface RefreshOptions {
  /** A hash of the package lock. The stage is built again when it changes. */
  readonly lockHash: string;
  /** If true, the stage is always built again, and a failure is never replaced by the cached result. */
  readonly isForced: boolean;
  readonly nowMs: number;
  /**
   * The start of the run that this build is part of. The age is measured at that time, so that all builds of a test
   * run share one result and at most one of them tries to refresh it.
   */
  readonly runStartedMs: number;
}

const recordSchema = z.object({
  key: z.string(),
  replacedKey: z.string().optional(),
  lockHash: z.string(),
  builtAtMs: z.number(),
  failedAtMs: z.number().optional(),
});
type StageRecord = z.infer<typeof recordSchema>;

function isDue(record: StageRecord, { lockHash, nowMs, runStartedMs }: RefreshOptions): boolean {
  const { builtAtMs, failedAtMs = 0 } = record;
  if (failedAtMs >= runStartedMs && failedAtMs <= nowMs) return false;
  return record.lockHash !== lockHash || builtAtMs > nowMs || runStartedMs - builtAtMs >= MAX_STAGE_AGE_MS;
}

/**
 * Works like `runCachedStage`, but builds again when the result is a day old or the lock has changed. If that fails,
 * as it does offline, the cached result is used with a warning. Every result has its own key, so later stages follow.
 */
export function runRefreshedStage(
  { cache, name, recipeKey }: { readonly cache: string; readonly name: string; readonly recipeKey: string },
  options: RefreshOptions,
  make: (path: string) => void,
): { readonly key: string; readonly path: string } {
  const { lockHash, nowMs, isForced } = options;
  const recordFile = join(cache, `${name}-${recipeKey}.json`);
  const save = (record: StageRecord): void => {
    writeFileSync(`${recordFile}.${process.pid}`, JSON.stringify(record));
    renameSync(`${recordFile}.${process.pid}`, recordFile);
  };
  // The cache holds one result with the simulator and one without, plus the one that each of them replaced.
  // One more exists briefly during a refresh.
  const run = (key: string) => ({ key, path: runCachedStage(cache, name, key, make, 5) });
  const text = existsSync(recordFile) ? readFileSync(recordFile, "utf8") : "";
  // A result without a record is stored under the key of its recipe, and its age is unknown.
  const record: StageRecord = recordSchema.safeParse(parseJson(text)).data ?? {
    key: recipeKey,
    lockHash: "",
    builtAtMs: 0,
  };
  const cached = join(cache, `${name}-${record.key}`);
  const canUseCache = !isForced && existsSync(cached);
  if (canUseCache && !isDue(record, options)) return run(record.key);
  if (canUseCache) logBuildProgress(`${name}: checking for updates, because it is a day old or the lock has changed`);
  try {
    const built = run(computeCacheKey({ recipeKey, replaces: record.key, nowMs }));
    save({ key: built.key, replacedKey: record.key, lockHash, builtAtMs: nowMs });
    // A concurrent build may still need the result that was just replaced, so it stays until the next refresh.
    if (record.replacedKey !== undefined)
      rmSync(join(cache, `${name}-${record.replacedKey}`), { recursive: true, force: true });
    return built;
  } catch (error) {
    if (!canUseCache || !(error instanceof BuildError)) throw error;
    save({ ...record, failedAtMs: nowMs });
    const date = record.builtAtMs === 0 ? "an earlier build" : new Date(record.builtAtMs).toISOString().slice(0, 10);
    logBuildProgress(error.message);
    logBuildProgress(`warning: failed to refresh ${name}; the cache from ${date} may lack security updates`);
    return run(record.key);
  }
}
