/** `--yes` agrees to a restore, but does not say that a controller which is silent is also off. */
import type { RestoreAnswer } from "../../../api/restore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../../lib/core/arguments.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { shellQuote } from "../../../lib/core/shell-quote.ts";

export const POWERED_OFF_FLAG: FlagSpec = {
  name: "powered-off",
  value: "NAMES",
  help: "Confirm that these controllers are off (--yes does not imply it)",
  isRepeatable: true,
};

/** Returns the names in lower case. */
export const readPoweredOffFlag = ({ repeated }: ParsedArguments): readonly string[] =>
  (repeated?.get(POWERED_OFF_FLAG.name) ?? []).flatMap((names) => names.toLowerCase().split(","));

/** `poweredOff` is undefined if the operator answers the question, below the list of these controllers. */
export function requirePoweredOff(
  former: RestoreAnswer["former"],
  poweredOff: readonly string[] | undefined,
): Result<void, AppError> {
  if (poweredOff === undefined || former.every(({ name }) => poweredOff.includes(name.toLowerCase())))
    return ok(undefined);
  const unnamed = former.filter(({ name }) => !poweredOff.includes(name.toLowerCase()));
  const list = unnamed.map(({ name, address }) => `${name} (${address})`).join(", ");
  const names = [...new Set(unnamed.map(({ name }) => name))].join(",");
  return fail("members-silent", `not confirmed as powered off: ${list}; nothing was changed`, {
    details: ["an unreachable controller may still be running the cluster, and --yes does not confirm that it is off"],
    hint: `check that each is powered off or wiped, then add --powered-off ${shellQuote(names)}`,
  });
}
