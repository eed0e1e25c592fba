/** Reads `--parallel`, the number of workers that a command changes at a time. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { MAX_CONCURRENT_NODES } from "../nodes/concurrency-limit.ts";

export function readParallelFlag(flags: ParsedArguments["flags"]): Result<number | undefined, AppError> {
  const text = flags.get("parallel");
  if (text === undefined) return ok(undefined);
  return /^[1-9]\d*$/.test(text) && Number(text) <= MAX_CONCURRENT_NODES
    ? ok(Number(text))
    : fail("usage", `invalid --parallel '${text}': expected a number from 1 to ${MAX_CONCURRENT_NODES}`);
}
