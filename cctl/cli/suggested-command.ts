/** Repeats the operator's command, so that a hint can add a flag to it. */
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";

/** A suggested command has none of these, so that it shows its plan and asks. */
const FLAGS_NOT_REPEATED = new Set(["file", "dry-run", "yes", "output"]);

/** Formats the words of a command, followed by its file and by the other flags as they were typed. */
export function formatCommand(words: string, { flags, repeated }: ParsedArguments): string {
  const file = flags.get("file");
  const others = [...flags].flatMap(([flag, last]) =>
    FLAGS_NOT_REPEATED.has(flag)
      ? []
      : (repeated?.get(flag) ?? [last]).flatMap((value) => [`--${flag}`, ...(value === "" ? [] : [shellQuote(value)])]),
  );
  return [words, ...(file === undefined ? [] : ["-f", shellQuote(file)]), ...others].join(" ");
}
