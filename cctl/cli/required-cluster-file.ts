/** The `--file` flag of the `cctl cluster` commands that cannot work without a cluster file. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CommandUsage } from "./context.ts";

export const requiredClusterFileFlag: FlagSpec = {
  name: "file",
  short: "f",
  value: "FILE",
  help: "Read the cluster file FILE (- for standard input)",
};

export function requireClusterFilePath(
  { words, example }: CommandUsage,
  flags: ParsedArguments["flags"],
): Result<string, AppError> {
  const path = flags.get("file") ?? "";
  if (path !== "") return ok(path);
  return fail("usage", `${words.join(" ")} requires --file FILE`, {
    hint: `e.g. ${example}; \`cctl cluster init\` writes a cluster file to start from`,
  });
}
