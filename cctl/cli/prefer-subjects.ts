/** Finds a `--prefer` whose subject a plan does not have, because it is misspelled or an earlier run has used it. */
import { ANY_SUBJECT, type RestoreConflict, type RestorePreferences } from "../../api/restore-conflict.ts";
import { findClosestWord } from "../../config/values/names.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";

/** A choice without a machine's name also matches `MACHINE:SUBJECT`. */
const matchesSubject = (key: string, subject: string): boolean =>
  subject === key.replace(/^[\w.-]+:/, (machine) => machine.toLowerCase()) || subject.endsWith(`:${key}`);

/**
 * Fails for each such choice, unless `mayBeUsedElsewhere`: the same command must continue an interrupted run, and a
 * later plan may have more subjects. It then returns a warning, but still fails if the choice resembles a subject, or if
 * a general choice takes the other side. `otherSubjects` have no conflict in this plan, but may get one later.
 */
export function checkPreferredSubjects(
  preferences: RestorePreferences,
  conflicts: readonly RestoreConflict[],
  otherSubjects: readonly string[],
  { mayBeUsedElsewhere }: { readonly mayBeUsedElsewhere: boolean },
): Result<readonly string[], AppError> {
  const known = [...conflicts.map(({ subject }) => subject), ...otherSubjects];
  const named = Object.entries(preferences).filter(([key]) => key.split(":").at(-1) !== ANY_SUBJECT);
  const unnamed = conflicts.filter(({ subject }) => !named.some(([key]) => matchesSubject(key, subject)));
  const warnings: string[] = [];
  for (const [key, side] of named.filter(([key]) => !known.some((subject) => matchesSubject(key, subject)))) {
    const message = `--prefer ${shellQuote(`${key}=${side}`)} matches nothing in this plan`;
    const closest = findClosestWord(key, [...known, ...known.map((subject) => subject.replace(/^[\w.-]+:/, ""))]);
    const suggestion = closest === undefined ? "" : `; did you mean ${closest}?`;
    const overruled = unnamed.find(
      ({ chosen = side, sides }) => chosen !== side && sides.some(({ id }) => id === side),
    );
    if (overruled !== undefined || closest !== undefined || !mayBeUsedElsewhere) {
      const effect = overruled && `, and ${overruled.chosen} would be chosen for ${overruled.subject}`;
      return fail("restore-conflict", `${message}${effect ?? ""}`, {
        hint: `correct it, or leave it out if an earlier run has used it${suggestion}`,
      });
    }
    warnings.push(message);
  }
  return ok(warnings);
}
