/** Runs programs whose output is not needed. On failure, the error contains the last line of stderr. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";

export const ONE_MINUTE_MS = 60_000;

export async function runOrFail(
  host: Host,
  argv: readonly string[],
  options: { readonly stdin?: string | Uint8Array; readonly timeoutMs?: number } = {},
): Promise<Result<void, AppError>> {
  return checkExitStatus(await host.exec({ argv, ...options }));
}

export const checkExitStatus = (result: ExecResult): Result<void, AppError> =>
  result.exitCode === 0 ? ok(undefined) : fail("tool", `${result.argv[0]} failed: ${describeFailure(result)}`);

function describeFailure(result: ExecResult): string {
  if (result.failure !== undefined) return result.failure;
  if (result.timedOut) return "timed out";
  const last = result.stderr.trim().split("\n").at(-1);
  return last === undefined || last === "" ? `exit status ${result.exitCode}` : last;
}

export const isDeviceBusyFailure = ({ exitCode, stderr }: ExecResult): boolean =>
  exitCode !== 0 && /busy/i.test(stderr);
