/** The texts with which cctl and a first boot show where the sources of a restore disagree. */
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import type { ConflictSide, RestoreConflict } from "../restore-conflict.ts";

function formatSide({ subject, chosen }: RestoreConflict, { id, description, instead }: ConflictSide): string {
  if (chosen !== undefined) return `${id === chosen ? "CHOSEN" : "not chosen"}, ${id}: ${description}`;
  return `${id}: ${description}; ${instead ?? `to choose it, add --prefer ${shellQuote(`${subject}=${id}`)}`}`;
}

/** Returns a line with the subject, and an indented line for each side. */
export const formatConflict = (conflict: RestoreConflict): readonly string[] => [
  `${conflict.subject}:`,
  ...conflict.sides.map((side) => `  ${formatSide(conflict, side)}`),
];

/** Fails unless each conflict has a chosen side. Set `isShown` if a plan has already printed the sides. */
export function requireChoices(
  conflicts: readonly RestoreConflict[],
  { isShown = false } = {},
): Result<void, AppError> {
  const open = conflicts.filter(({ chosen }) => chosen === undefined);
  if (open.length === 0) return ok(undefined);
  const subjects = open.map(({ subject }) => subject).join(", ");
  const error = appError("restore-conflict", `the sources of the restore disagree about ${subjects}`, {
    ...(!isShown && { details: open.flatMap(formatConflict) }),
    hint: "choose a side for each, and run the command again with its --prefer; --yes does not choose",
  });
  return err<ConflictError>({ ...error, conflicts: open });
}

interface ConflictError extends AppError {
  readonly conflicts?: readonly RestoreConflict[];
}

/** Returns the conflicts at which `requireChoices` has failed, if that is among the error's causes. */
export const findOpenConflicts = ({ conflicts, cause }: ConflictError): readonly RestoreConflict[] | undefined =>
  conflicts ?? (cause && findOpenConflicts(cause));
