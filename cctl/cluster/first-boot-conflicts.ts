/** Turns a first boot that has stopped at a conflict into the error that tells the operator how to continue it. */
import { requireChoices } from "../../api/messages/restore-conflict.ts";
import { qualifyConflict } from "../../api/restore-conflict.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";

/** Returns undefined unless the first boot has stopped so. `machine` is the name by which `--prefer` selects the machine. */
export function explainStopAtConflicts({ setup }: NodeAnswer, machine?: string): AppError | undefined {
  const conflicts = (setup?.conflicts ?? []).map((one) =>
    machine === undefined ? one : qualifyConflict(machine, one),
  );
  const chosen = requireChoices(conflicts);
  return chosen.ok
    ? undefined
    : appError(chosen.error.code, "the first boot stopped before k0s started", { cause: chosen.error });
}
