/** What a command line asks for, or what is wrong with it and what was probably meant. Nothing is done here. */
import { nearest } from "../../config/names.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type Arguments, type FlagSpec, NO_SUCH_FLAG, parseArguments } from "./arguments.ts";
import { type Output, type Usage, globalFlags, operandRange } from "./context.ts";
import { commandHelp, listing, overview } from "./help.ts";

export type Meaning<C> =
  | { readonly help: string; readonly isAsked: boolean }
  | { readonly command: C; readonly given: Arguments; readonly output: Output };

/** What other tools call it. */
const elsewhere: ReadonlyMap<string, string> = new Map([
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

const flagsElsewhere: ReadonlyMap<string, string> = new Map([
  ["tail", "lines"],
  ["filename", "file"],
  ["f", "watch"],
  ["follow", "watch"],
  ["w", "follow"],
  ["watch", "follow"],
  ["v", "version"],
  ["V", "version"],
]);

/** `others` are listed and suggested, and read their arguments themselves. */
export function readCommandLine<C extends Usage>(
  argv: readonly string[],
  commands: readonly C[],
  others: readonly Usage[],
): Result<Meaning<C>, AppError> {
  const { meant, specs } = flagsFor(argv, commands);
  const parsed = parseArguments(argv, specs);
  if (!parsed.ok) {
    const flag = parsed.error.startsWith(NO_SUCH_FLAG) ? parsed.error.slice(NO_SUCH_FLAG.length) : undefined;
    return fail("usage", parsed.error, { hint: flag === undefined ? helpOf(meant) : flagHint(flag, meant) });
  }
  const { flags, repeated } = parsed.value;
  const isHelp = parsed.value.positionals[0] === "help";
  const isAsked = isHelp || flags.has("help");
  const positionals = flags.has("version") ? ["version"] : parsed.value.positionals.slice(isHelp ? 1 : 0);
  const all = [...commands, ...others];
  if (positionals.length === 0) return ok({ help: overview(all), isAsked });
  if (isHelp && positionals.join(" ") === "all") return ok({ help: listing(all), isAsked });
  const command = commandOf(positionals, commands);
  const family = commands.filter(({ words }) => words.length > 1 && words[0] === positionals[0]);
  if (command === undefined) {
    return isAsked && family.length > 0 ? ok({ help: listing(family), isAsked }) : unknown(positionals, all, family);
  }
  if (isAsked) return ok({ help: commandHelp(command, command.words.length === 1 ? family : []), isAsked });
  const operands = positionals.slice(command.words.length);
  const given = { positionals: operands, flags, ...(repeated === undefined ? {} : { repeated }) };
  const output = checkUsage(command, given, family);
  return output.ok ? ok({ command, given, output: output.value }) : output;
}

/** The one with the most words: `backup key` before `backup`. */
export const commandOf = <C extends Usage>(positionals: readonly string[], commands: readonly C[]): C | undefined =>
  commands
    .filter(({ words }) => words.every((word, at) => positionals[at] === word))
    .toSorted((a, b) => b.words.length - a.words.length)[0];

/** A letter means what the command makes of it: `-f` is `--follow` for logs and `--file` for apply. */
export function flagsFor(
  argv: readonly string[],
  commands: readonly Usage[],
): { readonly meant?: Usage; readonly specs: readonly FlagSpec[] } {
  const all = [...globalFlags, ...commands.flatMap(({ flags }) => flags)];
  const place = ({ words }: Usage): number => argv.indexOf(words[0] ?? "");
  const named = commands
    .filter(({ words }) => words.every((word) => argv.includes(word)))
    .toSorted((a, b) => place(a) - place(b) || b.words.length - a.words.length)
    .map((meant) => ({ meant, specs: [...meant.flags, ...globalFlags, ...all.map(withoutLetter)] }));
  const fitting = named.find(({ meant, specs }) => {
    const parsed = parseArguments(argv, specs);
    return parsed.ok && commandOf(parsed.value.positionals, [meant]) !== undefined;
  });
  return fitting ?? named[0] ?? { specs: all };
}

function withoutLetter(flag: FlagSpec): FlagSpec {
  const { short: _, ...long } = flag;
  return long;
}

const nameOf = ({ words }: Usage): string => words.join(" ");
const helpOf = (command?: Usage): string => (command === undefined ? "cctl --help" : `cctl ${nameOf(command)} --help`);
const asking = (meant: readonly string[]): string => `did you mean ${meant.join(" or ")}?`;

function flagHint(flag: string, command: Usage | undefined): string {
  const name = flag.replace(/^-+/, "");
  if (command?.operands.includes("ADDR") === true && ["n", "node", "nodes"].includes(name)) {
    return `the node follows the command: cctl ${nameOf(command)} ${command.operands}`;
  }
  const known = [...globalFlags, ...(command?.flags ?? [])].map((each) => each.name);
  const foreign = known.find((each) => each === flagsElsewhere.get(name));
  const near = foreign ?? (name.length > 1 ? nearest(name, known) : undefined);
  return near === undefined ? helpOf(command) : asking([`--${near}`]);
}

function nearVerb(word: string | undefined, family: readonly Usage[], at = 1): string | undefined {
  const verbs = family.map(({ words }) => words[at] ?? "");
  const near =
    word === undefined ? undefined : nearest(word === "ls" ? "list" : word === "rm" ? "remove" : word, verbs);
  return near === undefined ? undefined : asking([`${family[0]?.words.slice(0, at).join(" ")} ${near}`]);
}

function unknown(
  positionals: readonly string[],
  all: readonly Usage[],
  family: readonly Usage[],
): Result<never, AppError> {
  const [first = "", second] = positionals;
  if (family.length === 0) {
    const meant = probablyMeant(positionals, all);
    return fail("usage", `no command '${first}'`, { hint: meant.length === 0 ? helpOf() : asking(meant) });
  }
  // `access ssh` has verbs of its own.
  const deeper = family.filter(({ words }) => words[1] === second);
  const [meant, at] = deeper.length > 0 ? [deeper, 2] : [family, 1];
  const [known, verb] = [positionals.slice(0, at).join(" "), positionals[at]];
  const needs = `${known} needs ${meant.map(({ words }) => words.slice(at).join(" ")).join(" or ")}`;
  if (verb === undefined) return fail("usage", needs, { hint: `cctl ${known} --help` });
  return fail("usage", `no command '${known} ${verb}'`, { hint: nearVerb(verb, meant, at) ?? needs });
}

function probablyMeant([first = "", ...rest]: readonly string[], all: readonly Usage[]): readonly string[] {
  const names = all.map(nameOf);
  const firsts = all.map(({ words }) => words[0] ?? "");
  // `get events n1`, `n1 status`
  const later = commandOf(rest, all);
  if (later !== undefined) return [nameOf(later)];
  const foreign = elsewhere.get(first);
  if (foreign !== undefined) return [foreign];
  const asVerb = all.filter(({ words }) => words[1] === first).map(nameOf);
  if (asVerb.length > 0) return asVerb;
  const near = nearest(first, [...firsts, "help"]);
  if (near === undefined) return [];
  return [names.find((name) => name === `${near} ${rest[0]}`) ?? near];
}

function checkUsage(command: Usage, given: Arguments, family: readonly Usage[]): Result<Output, AppError> {
  const name = nameOf(command);
  const { min, max } = operandRange(command.operands);
  const count = given.positionals.length;
  const document = given.positionals.find((operand) => /\.ya?ml$/.test(operand));
  const takesFile = command.flags.some((flag) => flag.name === "file") && !/FILE|NAME/.test(command.operands);
  if (document !== undefined && takesFile) {
    return fail("usage", `${name} takes its file as a flag`, { hint: asking([`--file ${document}`]) });
  }
  if (count < min) return fail("usage", `${name} needs ${command.operands}`, { hint: helpOf(command) });
  if (count > max) {
    const verb = command.words.length === 1 ? nearVerb(given.positionals[0], family) : undefined;
    return fail("usage", `${name} takes ${command.operands || "no operands"}`, { hint: verb ?? helpOf(command) });
  }
  const known = [...globalFlags, ...command.flags].map((flag) => flag.name);
  for (const flag of given.flags.keys()) {
    if (!known.includes(flag)) return fail("usage", `${name} has no flag --${flag}`, { hint: flagHint(flag, command) });
  }
  const output = (given.flags.get("output") ?? "text").toLowerCase();
  if (output === "text" || output === "json" || output === "yaml") return ok(output);
  return fail("usage", `'${given.flags.get("output")}' is no output: wanted text, json or yaml`);
}
