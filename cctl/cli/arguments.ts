/** Command lines: flags before or after positionals, global flags anywhere, `--` ends them. */
import { type Result, err, ok } from "../../lib/core/result.ts";

export interface FlagSpec {
  /** Without the dashes. */
  readonly name: string;
  readonly short?: string;
  /** What the value is called in the help; absent for a switch. */
  readonly value?: string;
  readonly help: string;
  /** The flag may be given several times. */
  readonly isRepeatable?: true;
}

export interface Arguments {
  readonly positionals: readonly string[];
  /** A switch that was given has the value `""`; of a repeatable flag the last one. */
  readonly flags: ReadonlyMap<string, string>;
  /** Every value of the repeatable flags that were given. */
  readonly repeated?: ReadonlyMap<string, readonly string[]>;
}

export const NO_SUCH_FLAG = "no such flag: ";

/** The reason alone; the caller adds how the command is used. Where two flags have one letter, the first has it. */
export function parseArguments(argv: readonly string[], specs: readonly FlagSpec[]): Result<Arguments, string> {
  const positionals: string[] = [];
  const flags = new Map<string, string>();
  const repeated = new Map<string, readonly string[]>();
  const left = [...argv];
  for (let word = left.shift(); word !== undefined; word = left.shift()) {
    if (word === "--") {
      positionals.push(...left);
      break;
    }
    // A lone dash is a file name that means standard input.
    if (!word.startsWith("-") || word === "-") {
      positionals.push(word);
      continue;
    }
    const read = word.startsWith("--") ? readLong(word, specs) : readShort(word, specs);
    if (!read.ok) return read;
    for (const { spec, given, attached } of read.value) {
      if (flags.has(spec.name) && spec.isRepeatable !== true) return err(`${given} is given twice`);
      if (spec.value === undefined) {
        if (attached !== undefined) return err(`${given} takes no value`);
        flags.set(spec.name, "");
        continue;
      }
      const value = attached ?? left.shift();
      if (value === undefined || (attached === undefined && value.startsWith("--"))) {
        return err(`${given} needs ${spec.value}`);
      }
      flags.set(spec.name, value);
      if (spec.isRepeatable === true) repeated.set(spec.name, [...(repeated.get(spec.name) ?? []), value]);
    }
  }
  return ok({ positionals, flags, ...(repeated.size === 0 ? {} : { repeated }) });
}

interface Flag {
  readonly spec: FlagSpec;
  /** As it was typed. */
  readonly given: string;
  /** The value that stands in the same word. */
  readonly attached?: string;
}

function readLong(word: string, specs: readonly FlagSpec[]): Result<readonly Flag[], string> {
  const [given = "", ...value] = word.split("=");
  const spec = specs.find(({ name }) => given === `--${name}`);
  if (spec === undefined) return err(`${NO_SUCH_FLAG}${given}`);
  return ok([{ spec, given, ...(value.length === 0 ? {} : { attached: value.join("=") }) }]);
}

/** `-y`, `-yf`, `-ojson`, `-o=json`: switches, and at most one flag that takes the rest of the word. */
function readShort(word: string, specs: readonly FlagSpec[]): Result<readonly Flag[], string> {
  const [whole = ""] = word.split("=");
  // `-file x` is a dash too few, and not the file "ile".
  if (specs.some(({ name }) => whole === `-${name}`)) return err(`${NO_SUCH_FLAG}${whole}`);
  const flags: Flag[] = [];
  for (let at = 1; at < word.length; at += 1) {
    const spec = specs.find(({ short }) => short === word[at]);
    if (spec === undefined) return err(`${NO_SUCH_FLAG}${whole}`);
    const flag = { spec, given: `-${word[at]}` };
    const rest = word.slice(at + 1);
    if (rest.startsWith("=")) return ok([...flags, { ...flag, attached: rest.slice(1) }]);
    if (rest !== "" && spec.value !== undefined) return ok([...flags, { ...flag, attached: rest }]);
    flags.push(flag);
  }
  return ok(flags);
}
