/** Formats the output of `cctl --help`, `cctl help all` and `cctl COMMAND --help`. */
import type { FlagSpec } from "../../lib/core/arguments.ts";
import { formatColumns, type LabeledRow } from "../../lib/core/columns.ts";
import { type CommandUsage, globalFlagSpecs } from "./context.ts";

/** The commands that create and change a cluster through its file, in the order the operator runs them. */
const firstSteps: readonly (readonly [string, string])[] = [
  ["cluster init", "Write a cluster file, in which you describe your machines"],
  ["cluster apply -f FILE", "Create the cluster; to change it, edit the file and run this again"],
  ["status -f FILE", "Show the status of the cluster's machines"],
  ["upgrade -f FILE BUNDLE", "Upgrade the cluster to a new release"],
  ["logs ADDR -f", "Follow the logs of a node"],
];

/** Help sections, each with the first words of its commands. A test fails for a command that is in none. */
const groups: readonly (readonly [string, string])[] = [
  ["Cluster", "cluster kubeconfig addon peer handover join-token worker-config"],
  ["Nodes", "nodes enroll trust rename forget reset ui"],
  ["Inspection", "status health logs events operations services audit support"],
  ["Documents", "validate explain render schema diff apply confirm cancel baseline"],
  ["Maintenance", "restart reboot shutdown cordon uncordon drain retry time"],
  ["Releases", "upgrade rollback bootloader images"],
  ["Storage", "disk array volume"],
  ["Encryption", "luks"],
  ["Recovery", "backup restore unfence remove-unfinished-member"],
  ["Access", "pki access"],
  ["Tools", "iso version completion"],
];

const ADDR_EXPLANATION = "ADDR is a node's local name or its address.";

function groupCommands(commands: readonly CommandUsage[]): readonly (readonly [string, readonly CommandUsage[]])[] {
  const named = groups.map(
    ([title, firsts]) =>
      [title, firsts.split(" ").flatMap((first) => commands.filter(({ words }) => words[0] === first))] as const,
  );
  return named.filter(([, members]) => members.length > 0);
}

/** Formats the top-level help, which fits on one screen. */
export function formatHelpOverview(commands: readonly CommandUsage[]): string {
  const rows = groupCommands(commands).map(
    ([title, members]) => [title, [...new Set(members.map(({ words }) => words[0]))].join(" ")] as const,
  );
  return paragraphs(
    "usage: cctl COMMAND",
    `Getting started:\n${columns(firstSteps)}`,
    `Commands:\n${columns(rows)}`,
    flagLines(globalFlagSpecs),
    `${ADDR_EXPLANATION}\nRun \`cctl help COMMAND\` for details, or \`cctl help all\` to list all commands.`,
  );
}

/** Formats one line per command, under section titles if the commands belong to several groups. */
export function formatCommandList(commands: readonly CommandUsage[]): string {
  const all = groupCommands(commands);
  const parts =
    all.length > 1 ? all.map(([title, members]) => `${title}:\n${commandLines(members)}`) : [commandLines(commands)];
  return paragraphs("usage: cctl COMMAND", ...parts, flagLines(globalFlagSpecs));
}

/** Formats the help of one command, including its subcommands. `isBrief` omits what the overview explains. */
export function formatCommandHelp(
  command: CommandUsage,
  subcommands: readonly CommandUsage[],
  { isBrief = false }: { readonly isBrief?: boolean } = {},
): string {
  const { operands, summary, advice = [], flags, example } = command;
  const more = flags.length === 0 ? "" : " [FLAG…]";
  return paragraphs(
    `usage: cctl ${usageOf(command) + more}`,
    summary,
    advice.join("\n"),
    flagLines(isBrief ? flags : [...flags, ...globalFlagSpecs]),
    subcommands.length === 0 ? "" : `Subcommands:\n${commandLines(subcommands)}`,
    operands.includes("ADDR") && !isBrief ? ADDR_EXPLANATION : "",
    example === undefined ? "" : `Example:\n  ${example}`,
  );
}

const paragraphs = (...texts: readonly string[]): string => `${texts.filter((text) => text !== "").join("\n\n")}\n`;

const usageOf = ({ words, operands }: CommandUsage): string => `${words.join(" ")} ${operands}`.trim();

const commandLines = (commands: readonly CommandUsage[]): string =>
  columns(commands.map((command) => [usageOf(command), command.summary]));

const flagLines = (flags: readonly FlagSpec[]): string =>
  columns(
    flags.map(({ name, short, value, help }) => {
      const dashes = `${short === undefined ? "    " : `-${short}, `}--${name}`;
      return [value === undefined ? dashes : `${dashes} ${value}`, help];
    }),
  );

const columns = (rows: readonly LabeledRow[]): string => formatColumns(rows, { indent: "  " }).slice(0, -1);
