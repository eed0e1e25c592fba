/** The `--prune` flag, which names the manifest stacks that an apply may delete objects from. */
import type { ErrorBody } from "../../api/wire.ts";
import { isDnsLabel } from "../../config/values/names.ts";
import { stackNameOfPath } from "../../diff/objects.ts";
import { type AppError, fail, findRefusal } from "../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { parseJson } from "../../lib/core/json.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { formatCommand } from "../cli/suggested-command.ts";

export const PRUNE_FLAG: FlagSpec = {
  name: "prune",
  value: "STACK",
  help: "Delete the objects that the file drops from this manifest stack",
  isRepeatable: true,
};

/** The flag may be repeated, and may list several names with commas. */
export function readPruneFlag({ repeated }: ParsedArguments): Result<readonly string[], AppError> {
  const names = (repeated?.get(PRUNE_FLAG.name) ?? []).flatMap((value) => value.split(",").map((name) => name.trim()));
  const invalid = names.find((name) => !isDnsLabel(name));
  if (invalid === undefined) return ok([...new Set(names)]);
  return fail("usage", `invalid --prune '${invalid}': expected the name of a stack under manifests`);
}

export interface PruneRequest {
  /** The command to which a hint adds the flag. */
  readonly command: string;
  readonly prune: readonly string[];
}

export const formatApplyCommand = (args: ParsedArguments): string =>
  formatCommand(["cctl apply", ...args.positionals.map(shellQuote)].join(" "), args);

/** Reads the flag for `cctl apply`. */
export function readPruneRequest(args: ParsedArguments): Result<PruneRequest, AppError> {
  const prune = readPruneFlag(args);
  return prune.ok ? ok({ command: formatApplyCommand(args), prune: prune.value }) : prune;
}

/** Adds the command that allows a refused removal. Other errors stay as they are. */
export function explainPruneRefusal(error: AppError, { command, prune }: PruneRequest): AppError {
  if (error.code !== "immutable") return error;
  const { refused } = (parseJson(findRefusal(error) ?? "") ?? {}) as Partial<ErrorBody>;
  const stacks = new Set((refused?.removed ?? []).flatMap(({ path }) => stackNameOfPath(path) ?? []));
  const flags = [...stacks]
    .filter((name) => isDnsLabel(name) && !prune.includes(name))
    .map((name) => `--prune ${name}`);
  if (flags.length === 0) return error;
  return { ...error, hint: `if the file is current, review what is deleted: ${command} ${flags.join(" ")}` };
}
