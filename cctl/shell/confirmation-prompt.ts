/** Prompts the operator for confirmation before a change. Scripts confirm in advance with `--yes`. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok, err } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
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
  return (await askYesNo({ io }, question)) ? ok(undefined) : fail("declined", `not confirmed; ${outcome}`);
}

/** Offers a choice that `--yes` does not make. Without a terminal, the answer is no. */
export async function askYesNo({ io }: Pick<CctlContext, "io">, question: string): Promise<boolean> {
  const reply = await io.ask?.(`${escapeControlChars(question)}? [y/N] `);
  return /^y(es)?$/i.test(reply?.trim() ?? "");
}

/** Confirms an irreversible change with a word instead of one key. */
export interface TypedConfirmation {
  readonly word: string;
  /** The reply that a flag gives in advance. */
  readonly given: string | undefined;
  readonly ifNoTerminal: AppError;
  readonly ifDifferent: AppError;
}

export async function requireTypedWord(
  { io }: CctlContext,
  question: string,
  { word, given, ifNoTerminal, ifDifferent }: TypedConfirmation,
): Promise<Result<void, AppError>> {
  const typed = given ?? (await io.ask?.(`${escapeControlChars(question)}: `));
  if (io.signal.aborted) return fail("interrupted", "interrupted; nothing was done");
  if (typed === undefined) return err(ifNoTerminal);
  return typed.trim() === word ? ok(undefined) : err(ifDifferent);
}
