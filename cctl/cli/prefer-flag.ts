/** Declares `--prefer`, with which the operator settles a conflict between the sources of a restore. */
import { ANY_SUBJECT, type RestorePreferences } from "../../api/restore-conflict.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";

export const PREFER_FLAG: FlagSpec = {
  name: "prefer",
  value: "[WHAT=]SOURCE",
  help: "Use this source where the plan of a restore shows a conflict",
  isRepeatable: true,
};

const SOURCE = /^(?:backup|disk|file|[0-9a-f]{8})$/;

export function readPreferFlag({ repeated }: ParsedArguments): Result<RestorePreferences, AppError> {
  const preferences = new Map<string, string>();
  for (const value of repeated?.get(PREFER_FLAG.name) ?? []) {
    const at = value.lastIndexOf("=");
    const [subject, side] = [at < 0 ? ANY_SUBJECT : value.slice(0, at), value.slice(at + 1).toLowerCase()];
    if (subject === "" || !SOURCE.test(side)) {
      return fail(
        "usage",
        `invalid --prefer ${JSON.stringify(value)}: expected backup, disk, file or a snapshot's ID`,
        {
          hint: "copy the value from the plan, such as --prefer shop/db=backup",
        },
      );
    }
    const earlier = preferences.get(subject) ?? side;
    if (earlier !== side)
      return fail("usage", `--prefer chooses both ${earlier} and ${side}${at < 0 ? "" : ` for ${subject}`}`);
    preferences.set(subject, side);
  }
  return ok(Object.fromEntries(preferences));
}
