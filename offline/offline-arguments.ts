/** Parses the arguments of the offline commands, which run under both `corium` and `cctl`. */
import { parseArgs } from "node:util";
import { stringify } from "yaml";
import type { CommandIo } from "../lib/core/command.ts";
import { formatColumns } from "../lib/core/columns.ts";

export interface OfflineCommandSpec {
  readonly name: "validate" | "render" | "diff" | "schema" | "explain";
  /** The operands as shown in the usage line, such as `FILE… | -`. */
  readonly operands: string;
  readonly summary: string;
  /** The arguments of the example at the end of the help. */
  readonly example: string;
  /** The command's options in addition to `--output`. */
  readonly options?: readonly OfflineCommandOption[];
  /** True if each operand may also be given as `-f FILE`. */
  readonly hasFileFlag?: true;
  /** The minimum and maximum number of positional arguments. */
  readonly count: readonly [number, number];
}

export interface OfflineCommandOption {
  readonly name: string;
  /** The name of the option's value in the help text. Undefined for a boolean flag. */
  readonly value?: string;
  readonly help: string;
  /** Validates the value and returns an error such as `is not a valid IP address`, or undefined if it is valid. */
  readonly problem?: (value: string) => string | undefined;
}

export type OfflineOutputFormat = "text" | "json" | "yaml";

export interface OfflineArguments {
  readonly positionals: readonly string[];
  readonly output: OfflineOutputFormat;
  readonly values: Readonly<Record<string, string | undefined>>;
  readonly flags: ReadonlySet<string>;
}

const OUTPUT_FORMATS: readonly string[] = ["text", "json", "yaml"];

/**
 * Parses an offline command's arguments. Returns an exit status instead if it has printed the help or a usage error.
 */
export function parseOfflineArguments(
  argv: readonly string[],
  io: CommandIo,
  spec: OfflineCommandSpec,
): OfflineArguments | number {
  const program = io.program ?? "corium";
  const usageError = (what: string): number => {
    io.err(`${program}: ${what}\n${formatUsage(spec, program)}`);
    return 2;
  };
  const commandOptions = spec.options ?? [];
  try {
    const { values, positionals: operands } = parseArgs({
      args: argv.map((word) => word.replace(/^-o=/, "--output=")),
      allowPositionals: true,
      options: {
        output: { type: "string", short: "o", default: "text" },
        help: { type: "boolean", short: "h" },
        ...(spec.hasFileFlag && { file: { type: "string", short: "f", multiple: true } }),
        // These cctl options have no effect here, but are accepted because a shell alias may include them.
        ...(program === "cctl" ? { dir: { type: "string" }, yes: { type: "boolean", short: "y" } } : {}),
        ...Object.fromEntries(
          commandOptions.map(({ name, value }) => [name, { type: value === undefined ? "boolean" : "string" }]),
        ),
      },
    });
    if (values["help"] === true) {
      const example = `Example:\n  ${program} ${spec.name} ${spec.example}\n`;
      io.out(`${formatUsage(spec, program)}\n${spec.summary}\n\n${formatOptionHelp(spec)}\n${example}`);
      return 0;
    }
    const { output } = values;
    if (typeof output !== "string" || !OUTPUT_FORMATS.includes(output))
      return usageError(`--output must be text, json or yaml, got "${String(output)}"`);
    for (const { name, problem } of commandOptions) {
      const value = (values as Readonly<Record<string, unknown>>)[name];
      const found = typeof value === "string" ? problem?.(value) : undefined;
      if (found !== undefined) return usageError(`--${name}: ${JSON.stringify(value)} ${found}`);
    }
    const positionals = [...[values["file"] ?? []].flat().map(String), ...operands];
    const [min, max] = spec.count;
    if (positionals.length < min) return usageError(`${spec.name} requires ${spec.operands}`);
    if (positionals.length > max)
      return usageError(`${spec.name} takes ${spec.operands === "" ? "no arguments" : `only ${spec.operands}`}`);
    if (positionals.includes("")) return usageError("an argument is empty");
    if (positionals.filter((file) => file === "-").length > 1)
      return usageError("standard input can be read only once");
    const texts = Object.entries(values).filter((entry): entry is [string, string] => typeof entry[1] === "string");
    return {
      positionals,
      output: output as OfflineOutputFormat,
      values: Object.fromEntries(texts),
      flags: new Set(Object.keys(values).filter((name) => values[name as keyof typeof values] === true)),
    };
  } catch (error) {
    // Keep only the first sentence of the parseArgs error. The rest explains how to quote dashes.
    const reason = error instanceof Error ? (error.message.split(/[.\n]/)[0] ?? "") : "invalid arguments";
    return usageError(reason.charAt(0).toLowerCase() + reason.slice(1));
  }
}

export function formatAsJsonOrYaml(value: unknown, output: "json" | "yaml"): string {
  return output === "json" ? `${JSON.stringify(value, null, 2)}\n` : stringify(value, { lineWidth: 0 });
}

const formatUsage = ({ name, operands, options = [] }: OfflineCommandSpec, program: string): string =>
  `usage: ${[program, name, ...["output text|json|yaml", ...options.map(formatOption)].map((each) => `[--${each}]`), operands].join(" ").trimEnd()}\n`;

const formatOption = ({ name, value }: OfflineCommandOption): string =>
  value === undefined ? name : `${name} ${value}`;

function formatOptionHelp({ options = [], hasFileFlag }: OfflineCommandSpec): string {
  const all = [...options, { name: "output", value: "text|json|yaml", help: "Set the output format" }];
  const rows = all.map((each) => [`--${formatOption(each)}`, each.help] as const);
  const fileRows = hasFileFlag ? [["-f, --file FILE", "Same as giving FILE as an argument"] as const] : [];
  return formatColumns([...fileRows, ...rows], { indent: "  " });
}
