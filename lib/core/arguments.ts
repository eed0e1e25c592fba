/**
 * Parses command-line arguments. Flags may come before or after positionals, global flags may appear anywhere, and `--`
 * ends the flags.
 */
import { type Result, err, ok } from "./result.ts";

export interface FlagSpec {
  /** The flag's long name, without the dashes. */
  readonly name: string;
  readonly short?: string;
  /** The placeholder for the flag's value in help text. Absent for a flag that takes no value. */
  readonly value?: string;
  readonly help: string;
  /** The flag may be given several times. */
  readonly isRepeatable?: true;
  /** The next argument is the value even if it begins with `--`. */
  readonly takesAnyValue?: true;
}

export interface ParsedArguments {
  readonly positionals: readonly string[];
  /** Flag values by long name. A flag without a value maps to `""`, and a repeatable flag maps to its last value. */
  readonly flags: ReadonlyMap<string, string>;
  /** All values passed for each repeatable flag. */
  readonly repeated?: ReadonlyMap<string, readonly string[]>;
}

export const UNKNOWN_FLAG_ERROR_PREFIX = "unknown flag: ";

/**
 * Splits argv into positionals and flags. An error holds only the reason; the caller adds the usage hint. If two flags
 * share a short letter, the first spec wins.
 */
export function parseArguments(argv: readonly string[], specs: readonly FlagSpec[]): Result<ParsedArguments, string> {
  const positionals: string[] = [];
  const flags = new Map<string, string>();
  const repeated = new Map<string, readonly string[]>();
  const remaining = [...argv];
  for (let word = remaining.shift(); word !== undefined; word = remaining.shift()) {
    if (word === "--") {
      positionals.push(...remaining);
      break;
    }
    // A lone dash is a file name that means standard input.
    if (!word.startsWith("-") || word === "-") {
      positionals.push(word);
      continue;
    }
    const read = word.startsWith("--") ? parseLongFlag(word, specs) : parseShortFlags(word, specs);
    if (!read.ok) return read;
    for (const { spec, given, attached } of read.value) {
      if (flags.has(spec.name) && spec.isRepeatable !== true) return err(`${given} was given more than once`);
      if (spec.value === undefined) {
        if (attached !== undefined) return err(`${given} does not take a value`);
        flags.set(spec.name, "");
        continue;
      }
      const value = attached ?? remaining.shift();
      if (value === undefined || (attached === undefined && value.startsWith("--") && spec.takesAnyValue !== true)) {
        return err(`${given} requires a value: ${spec.value}`);
      }
      flags.set(spec.name, value);
      if (spec.isRepeatable === true) repeated.set(spec.name, [...(repeated.get(spec.name) ?? []), value]);
    }
  }
  return ok({ positionals, flags, ...(repeated.size === 0 ? {} : { repeated }) });
}

interface ParsedFlag {
  readonly spec: FlagSpec;
  /** The flag as the user typed it. */
  readonly given: string;
  /** A value in the same argument as the flag, as in `--file=a.yaml`. */
  readonly attached?: string;
}

function parseLongFlag(word: string, specs: readonly FlagSpec[]): Result<readonly ParsedFlag[], string> {
  const [given = "", ...value] = word.split("=");
  const spec = specs.find(({ name }) => given === `--${name}`);
  if (spec === undefined) return err(`${UNKNOWN_FLAG_ERROR_PREFIX}${given}`);
  return ok([{ spec, given, ...(value.length === 0 ? {} : { attached: value.join("=") }) }]);
}

/**
 * Parses `-y`, `-yf`, `-ojson` or `-o=json`: any number of switches, then at most one flag that takes the rest of the
 * argument as its value.
 */
function parseShortFlags(word: string, specs: readonly FlagSpec[]): Result<readonly ParsedFlag[], string> {
  const [whole = ""] = word.split("=");
  // `-file x` is `--file` with a missing dash, so it must not be read as `-f ile`.
  if (specs.some(({ name }) => whole === `-${name}`)) return err(`${UNKNOWN_FLAG_ERROR_PREFIX}${whole}`);
  const flags: ParsedFlag[] = [];
  for (let at = 1; at < word.length; at += 1) {
    const spec = specs.find(({ short }) => short === word[at]);
    if (spec === undefined) return err(`${UNKNOWN_FLAG_ERROR_PREFIX}${whole}`);
    const flag = { spec, given: `-${word[at]}` };
    const rest = word.slice(at + 1);
    if (rest.startsWith("=")) return ok([...flags, { ...flag, attached: rest.slice(1) }]);
    if (rest !== "" && spec.value !== undefined) return ok([...flags, { ...flag, attached: rest }]);
    flags.push(flag);
  }
  return ok(flags);
}
