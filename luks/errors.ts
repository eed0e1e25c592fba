import { toErrorCode } from "../lib/core/error-code.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { appError } from "../lib/core/app-error.ts";
import type { ExecResult } from "../lib/core/ports.ts";

/**
 * cryptsetup(8) lists these return codes: 1 wrong parameters, 2 no permission (bad passphrase), 4 wrong device, 5
 * already exists or busy.
 */
export const CRYPTSETUP_WRONG_KEY_EXIT_CODE = 2;

export function luksCommandError(message: string, result: ExecResult, hint?: string): AppError {
  const program = result.argv[0] ?? "";
  const reason =
    result.failure !== undefined
      ? `${program} could not be started (${result.failure})`
      : result.timedOut
        ? `${program} timed out`
        : result.signal !== null
          ? `${program} was killed by ${result.signal}`
          : `${program} exited with status ${result.exitCode ?? "unknown"}`;
  const details = result.stderr.split("\n").filter((line) => line.trim() !== "");
  return appError(toErrorCode(program), `${message}: ${reason}`, {
    details: details.slice(-5),
    ...(hint === undefined ? {} : { hint }),
  });
}
