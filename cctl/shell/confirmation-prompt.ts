/** Prompts the operator for confirmation before a change. Scripts confirm in advance with `--yes`. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { isYesReply } from "./fingerprint.ts";
import { escapeControlChars } from "../output/printable.ts";

/**
 * Asks a yes/no question, and returns an error unless the operator answers yes or passed `--yes`. `outcome` says in that
 * error what became of the change.
 */
export async function requireUserConfirmation(
  { io, hasYesFlag }: CctlContext,
  question: string,
  outcome = "nothing was changed",
): Promise<Result<void, AppError>> {
  if (hasYesFlag) return ok(undefined);
  if (io.ask === undefined) {
    return fail("declined", `confirmation is required and there is no terminal; ${outcome}`, {
      hint: "pass --yes to confirm",
    });
  }
  return isYesReply(await io.ask(`${escapeControlChars(question)}? [y/N] `))
    ? ok(undefined)
    : fail("declined", `not confirmed; ${outcome}`);
}
