/** Parses flags as spf13/pflag does, with the same error messages. */
import { SimError } from "./simulator.ts";

export interface PflagSpec {
  readonly name: string;
  readonly short?: string;
  /** A `map` holds `key=value` pairs, which k0s prints in its own sort order. */
  readonly type: "string" | "bool" | "list" | "map" | "int" | "duration";
  readonly fallback?: string;
  readonly help: string;
}

export interface ParsedPflags {
  readonly positional: readonly string[];
  /** Only the flags that were passed, with each value as pflag prints it. */
  readonly given: ReadonlyMap<string, string>;
  text(name: string): string;
  isSet(name: string): boolean;
  list(name: string): readonly string[];
}

/** Matches a duration in Go's syntax, such as `1h30m`. */
export const GO_DURATION_PATTERN = /^[-+]?(?:0|(?:(?:\d+\.?\d*|\.\d+)(?:ns|us|µs|ms|s|m|h))+)$/;
const TRUE = new Set(["1", "t", "T", "TRUE", "true", "True"]);
const FALSE = new Set(["0", "f", "F", "FALSE", "false", "False"]);

function normalize(spec: PflagSpec, label: string, value: string): string {
  const invalid = (reason: string): SimError =>
    new SimError(`invalid argument ${JSON.stringify(value)} for "${label}" flag: ${reason}`);
  switch (spec.type) {
    case "string":
    case "list":
    case "map":
      return value;
    case "bool":
      if (TRUE.has(value)) return "true";
      if (FALSE.has(value)) return "false";
      throw invalid(`strconv.ParseBool: parsing ${JSON.stringify(value)}: invalid syntax`);
    case "int":
      if (/^[-+]?\d+$/.test(value)) return value;
      throw invalid(`strconv.ParseInt: parsing ${JSON.stringify(value)}: invalid syntax`);
    case "duration":
      if (GO_DURATION_PATTERN.test(value)) return value;
      throw invalid(`time: invalid duration ${JSON.stringify(value)}`);
  }
}

/** Sorts pairs by their full text, so `-`, `.` and digits come before `=`. A key without a value gets an empty one. */
function sortedPairs(text: string): string {
  const pairs = text
    .split(",")
    .filter((pair) => pair !== "")
    .map((pair): [string, string] => {
      const equals = pair.indexOf("=");
      return equals < 0 ? [pair, ""] : [pair.slice(0, equals), pair.slice(equals + 1)];
    });
  return [...new Map(pairs)]
    .map(([key, value]) => `${key}=${value}`)
    .toSorted()
    .join(",");
}

export function parsePflags(specs: readonly PflagSpec[], argv: readonly string[]): ParsedPflags {
  const byName = new Map(specs.map((spec) => [spec.name, spec]));
  const byShort = new Map(specs.flatMap((spec) => (spec.short === undefined ? [] : [[spec.short, spec] as const])));
  const given = new Map<string, string>();
  const positional: string[] = [];
  const set = (spec: PflagSpec, label: string, value: string): void => {
    const next = normalize(spec, label, value);
    const before = given.get(spec.name);
    const isJoined = (spec.type === "list" || spec.type === "map") && before !== undefined;
    const joined = isJoined ? `${before},${next}` : next;
    given.set(spec.name, spec.type === "map" ? sortedPairs(joined) : joined);
  };

  for (let at = 0; at < argv.length; at += 1) {
    const word = argv[at] ?? "";
    if (word === "--") {
      positional.push(...argv.slice(at + 1));
      break;
    }
    if (word.startsWith("--")) {
      const equals = word.indexOf("=");
      const name = word.slice(2, equals < 0 ? undefined : equals);
      const spec = byName.get(name);
      if (spec === undefined) throw new SimError(`unknown flag: --${name}`);
      const label = spec.short === undefined ? `--${name}` : `-${spec.short}, --${name}`;
      if (equals >= 0) set(spec, label, word.slice(equals + 1));
      else if (spec.type === "bool") set(spec, label, "true");
      else if (at + 1 < argv.length) set(spec, label, argv[(at += 1)] ?? "");
      else throw new SimError(`flag needs an argument: --${name}`);
    } else if (word.startsWith("-") && word.length > 1) {
      const short = word.slice(1, 2);
      const spec = byShort.get(short);
      if (spec === undefined) throw new SimError(`unknown shorthand flag: '${short}' in ${word}`);
      const label = `-${short}, --${spec.name}`;
      const rest = word.slice(2).replace(/^=/, "");
      if (spec.type === "bool") set(spec, label, rest === "" ? "true" : rest);
      else if (rest !== "") set(spec, label, rest);
      else if (at + 1 < argv.length) set(spec, label, argv[(at += 1)] ?? "");
      else throw new SimError(`flag needs an argument: '${short}' in ${word}`);
    } else positional.push(word);
  }
  const text = (name: string): string => given.get(name) ?? byName.get(name)?.fallback ?? "";
  return {
    positional,
    given,
    text,
    isSet: (name) => text(name) === "true",
    list: (name) =>
      text(name)
        .split(",")
        .filter((part) => part !== ""),
  };
}

export const renderPflagHelp = (usage: string, specs: readonly PflagSpec[]): string =>
  [
    "Usage:",
    `  ${usage}`,
    "",
    "Flags:",
    ...specs.map(
      (spec) => `  ${spec.short === undefined ? "    " : `-${spec.short}, `}--${spec.name.padEnd(36)} ${spec.help}`,
    ),
    "",
  ].join("\n");
