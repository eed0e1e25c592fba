/**
 * Resolves a command line to a command or a help text, or to a usage error with a suggestion. This module has no side
 * effects.
 */
import { findClosestWord } from "../../config/values/names.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import {
  type ParsedArguments,
  type FlagSpec,
  UNKNOWN_FLAG_ERROR_PREFIX,
  parseArguments,
} from "../../lib/core/arguments.ts";
import {
  type OutputFormat,
  type CommandUsage,
  clusterFileFlag,
  globalFlagSpecs,
  operandCountRange,
} from "./context.ts";
import { formatCommandHelp, formatCommandList, formatHelpOverview } from "./help.ts";

export type ParsedCommandLine<C> =
  | { readonly help: string; readonly isAsked: boolean }
  | { readonly command: C; readonly given: ParsedArguments; readonly output: OutputFormat };

/** Maps command names from other tools to the cctl equivalent, for suggestions. */
const foreignCommandNames: ReadonlyMap<string, string> = new Map([
  ["get", "nodes"],
  ["ls", "nodes"],
  ["list", "nodes"],
  ["describe", "status"],
  ["show", "status"],
  ["top", "status"],
  ["dashboard", "status"],
  ["dmesg", "logs"],
  ["journal", "logs"],
  ["apply-config", "apply"],
  ["bootstrap", "enroll"],
  ["claim", "enroll"],
  ["poweroff", "shutdown"],
  ["delete", "forget"],
  ["rm", "forget"],
  ["mv", "rename"],
]);

const foreignFlagNames: ReadonlyMap<string, string> = new Map([
  ["tail", "lines"],
  ["filename", "file"],
  ["f", "watch"],
  ["follow", "watch"],
  ["w", "follow"],
  ["watch", "follow"],
  ["v", "version"],
  ["V", "version"],
]);

/**
 * Parses argv against `commands`. The `others` appear only in help and suggestions, because they parse their own
 * arguments.
 */
export function parseCommandLine<C extends CommandUsage>(
  argv: readonly string[],
  commands: readonly C[],
  others: readonly CommandUsage[],
): Result<ParsedCommandLine<C>, AppError> {
  const { meant, specs } = resolveFlagSpecs(argv, commands);
  const parsed = parseArguments(argv, specs);
  if (!parsed.ok) {
    const flag = parsed.error.startsWith(UNKNOWN_FLAG_ERROR_PREFIX)
      ? parsed.error.slice(UNKNOWN_FLAG_ERROR_PREFIX.length)
      : undefined;
    if (flag !== undefined) return fail("usage", parsed.error, { hint: flagHint(flag, meant) });
    // Other tools use a bare -f to follow, which is --watch here.
    const meansWatch = parsed.error.startsWith("-f ") && meant?.flags.some(({ name }) => name === "watch") === true;
    return fail("usage", parsed.error, { hint: meansWatch ? didYouMean(["--watch"]) : helpCommandFor(meant) });
  }
  const { flags, repeated } = parsed.value;
  const isHelp = parsed.value.positionals[0] === "help";
  const isAsked = isHelp || flags.has("help");
  const positionals = flags.has("version") ? ["version"] : parsed.value.positionals.slice(isHelp ? 1 : 0);
  const all = [...commands, ...others];
  if (positionals.length === 0) return ok({ help: formatHelpOverview(all), isAsked });
  if (isHelp && positionals.join(" ") === "all") return ok({ help: formatCommandList(all), isAsked });
  const command = findCommand(positionals, commands);
  const family = listSubcommands(positionals[0], commands);
  if (command === undefined) {
    return isAsked && family.length > 0
      ? ok({ help: formatCommandList(family), isAsked })
      : unknownCommandError(positionals, all, family);
  }
  if (isAsked) return ok({ help: formatCommandHelp(command, command.words.length === 1 ? family : []), isAsked });
  const operands = positionals.slice(command.words.length);
  const given = { positionals: operands, flags, ...(repeated === undefined ? {} : { repeated }) };
  const output = checkUsage(command, given, family, all);
  return output.ok ? ok({ command, given, output: output.value }) : output;
}

const listSubcommands = (first: string | undefined, commands: readonly CommandUsage[]): readonly CommandUsage[] =>
  commands.filter(({ words }) => words.length > 1 && words[0] === first);

/** Finds the matching command with the most words, so `backup key` wins over `backup`. */
export const findCommand = <C extends CommandUsage>(
  positionals: readonly string[],
  commands: readonly C[],
): C | undefined =>
  commands
    .filter(({ words }) => words.every((word, at) => positionals[at] === word))
    .toSorted((a, b) => b.words.length - a.words.length)[0];

/**
 * Returns the flag specs of the command named in argv. A short flag depends on the command: `-f` is `--follow` for logs
 * and `--file` for apply.
 */
export function resolveFlagSpecs(
  argv: readonly string[],
  commands: readonly CommandUsage[],
): { readonly meant?: CommandUsage; readonly specs: readonly FlagSpec[] } {
  const all = [...globalFlagSpecs, ...commands.flatMap(({ flags }) => flags)];
  const positionOf = ({ words }: CommandUsage): number => argv.indexOf(words[0] ?? "");
  const named = commands
    .filter(({ words }) => words.every((word) => argv.includes(word)))
    .toSorted((a, b) => positionOf(a) - positionOf(b) || b.words.length - a.words.length)
    .map((meant) => ({ meant, specs: [...meant.flags, ...globalFlagSpecs, ...all.map(withoutShortName)] }));
  const matching = named.find(({ meant, specs }) => {
    const parsed = parseArguments(argv, specs);
    return parsed.ok && findCommand(parsed.value.positionals, [meant]) !== undefined;
  });
  return matching ?? named[0] ?? { specs: all };
}

function withoutShortName(flag: FlagSpec): FlagSpec {
  const { short: _, ...long } = flag;
  return long;
}

const nameOf = ({ words }: CommandUsage): string => words.join(" ");
const helpCommandFor = (command?: CommandUsage): string =>
  command === undefined ? "cctl --help" : `cctl ${nameOf(command)} --help`;
const didYouMean = (meant: readonly string[]): string => `did you mean ${meant.join(" or ")}?`;

function flagHint(flag: string, command: CommandUsage | undefined): string {
  const name = flag.replace(/^-+/, "");
  if (command?.operands.includes("ADDR") === true && ["n", "node", "nodes"].includes(name)) {
    return `give the node as an argument after the command: cctl ${nameOf(command)} ${command.operands}`;
  }
  const known = [...globalFlagSpecs, ...(command?.flags ?? [])].map((each) => each.name);
  const foreign = known.find((each) => each === foreignFlagNames.get(name));
  const near = foreign ?? (name.length > 1 ? findClosestWord(name, known) : undefined);
  return near === undefined ? helpCommandFor(command) : didYouMean([`--${near}`]);
}

function suggestSubcommand(word: string | undefined, family: readonly CommandUsage[], at = 1): string | undefined {
  const verbs = family.map(({ words }) => words[at] ?? "");
  const near =
    word === undefined ? undefined : findClosestWord(word === "ls" ? "list" : word === "rm" ? "remove" : word, verbs);
  return near === undefined ? undefined : didYouMean([`${family[0]?.words.slice(0, at).join(" ")} ${near}`]);
}

function unknownCommandError(
  positionals: readonly string[],
  all: readonly CommandUsage[],
  family: readonly CommandUsage[],
): Result<never, AppError> {
  const [first = "", second] = positionals;
  if (family.length === 0) {
    const meant = suggestCommands(positionals, all);
    return fail("usage", `unknown command '${first}'`, {
      hint: meant.length === 0 ? helpCommandFor() : didYouMean(meant),
    });
  }
  // A command group such as `access ssh` has its own subcommands.
  const deeper = family.filter(({ words }) => words[1] === second);
  const [meant, at] = deeper.length > 0 ? [deeper, 2] : [family, 1];
  const [known, verb] = [positionals.slice(0, at).join(" "), positionals[at]];
  const needs = `${known} requires a subcommand: ${meant.map(({ words }) => words.slice(at).join(" ")).join(" or ")}`;
  if (verb === undefined) return fail("usage", needs, { hint: `cctl ${known} --help` });
  return fail("usage", `unknown command '${known} ${verb}'`, { hint: suggestSubcommand(verb, meant, at) ?? needs });
}

function suggestCommands([first = "", ...rest]: readonly string[], all: readonly CommandUsage[]): readonly string[] {
  const names = all.map(nameOf);
  const firsts = all.map(({ words }) => words[0] ?? "");
  const near = findClosestWord(first, [...firsts, "help"]);
  // A mistyped group is checked first, because its subcommand may also be a command, as in `volume restore`.
  const inGroup = near === undefined ? undefined : names.find((name) => name === `${near} ${rest[0]}`);
  if (inGroup !== undefined) return [inGroup];
  // The command may come after another word, as in `get events n1` or `n1 status`.
  const later = findCommand(rest, all);
  if (later !== undefined) return [nameOf(later)];
  const foreign = foreignCommandNames.get(first);
  if (foreign !== undefined) return [foreign];
  const subcommandMatches = all.filter(({ words }) => words[1] === first).map(nameOf);
  if (subcommandMatches.length > 0) return subcommandMatches;
  return near === undefined ? [] : [near];
}

function checkUsage(
  command: CommandUsage,
  given: ParsedArguments,
  family: readonly CommandUsage[],
  all: readonly CommandUsage[],
): Result<OutputFormat, AppError> {
  const name = nameOf(command);
  const { min, max } = operandCountRange(command.operands);
  const count = given.positionals.length;
  const document = given.positionals.find((operand) => /\.ya?ml$/.test(operand));
  const takesFile =
    command.flags.some((flag) => flag.name === "file" && flag !== clusterFileFlag) &&
    !/FILE|NAME/.test(command.operands);
  if (document !== undefined && takesFile) {
    return fail("usage", `${name} takes the file with --file, not as an argument`, {
      hint: didYouMean([`--file ${document}`]),
    });
  }
  if (count < min)
    return fail("usage", `missing argument: ${name} requires ${command.operands}`, { hint: helpCommandFor(command) });
  if (count > max) {
    const verb = command.words.length === 1 ? suggestSubcommand(given.positionals[0], family) : undefined;
    const namesakes = all.filter(
      ({ words, operands }) => words[1] === name && count <= operandCountRange(operands).max,
    );
    return fail("usage", `too many arguments: ${name} takes ${command.operands || "none"}`, {
      hint: verb ?? (namesakes.length > 0 ? didYouMean(namesakes.map(nameOf)) : helpCommandFor(command)),
    });
  }
  const known = [...globalFlagSpecs, ...command.flags].map((flag) => flag.name);
  for (const flag of given.flags.keys()) {
    if (!known.includes(flag)) return fail("usage", `${name} has no flag --${flag}`, { hint: flagHint(flag, command) });
  }
  const output = (given.flags.get("output") ?? "text").toLowerCase();
  if (output === "text" || output === "json" || output === "yaml") return ok(output);
  return fail("usage", `invalid output format '${given.flags.get("output")}': expected text, json or yaml`);
}
