/** A program that is run for its effect: it succeeds, or the error has its last words. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";

export const minuteMs = 60_000;

export async function tool(
  host: Host,
  argv: readonly string[],
  more: { readonly stdin?: string | Uint8Array; readonly timeoutMs?: number } = {},
): Promise<Result<void, AppError>> {
  return outcomeOf(await host.exec({ argv, ...more }));
}

export const outcomeOf = (ran: ExecResult): Result<void, AppError> =>
  ran.exitCode === 0 ? ok(undefined) : fail("tool", `${ran.argv[0]} failed: ${wordsOf(ran)}`);

function wordsOf(ran: ExecResult): string {
  if (ran.failure !== undefined) return ran.failure;
  if (ran.timedOut) return "it took too long";
  const last = ran.stderr.trim().split("\n").at(-1);
  return last === undefined || last === "" ? `exit status ${ran.exitCode}` : last;
}
