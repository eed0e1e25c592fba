/** The texts of `cctl --help`, `cctl help all` and `cctl COMMAND --help`. */
import type { FlagSpec } from "./arguments.ts";
import { type Usage, globalFlags } from "./context.ts";

/** From nothing to a node in service, in the order in which they are typed. */
const firstSteps: readonly (readonly [string, string])[] = [
  ["pki init", "make your CA and your certificate, once"],
  ["enroll ADDR", "claim a node with the code on its console"],
  ["apply ADDR -f FILE", "give it its document, or a changed one"],
  ["status", "how your nodes are"],
  ["logs ADDR -f", "what one of them is saying"],
];

/** By the first word of a command. One that is named nowhere stands under "Other". */
const groups: readonly (readonly [string, string])[] = [
  ["Nodes", "nodes enroll trust rename forget"],
  ["Looking", "status health logs events operations services disks audit support ui"],
  ["Documents", "validate explain render schema diff apply confirm cancel baseline"],
  ["Running", "restart reboot shutdown cordon uncordon drain retry time"],
  ["Releases", "upgrade rollback images"],
  ["Cluster", "kubeconfig worker-config join-token cluster peer addon handover"],
  ["Storage", "disk array luks"],
  ["Recovery", "backup restore reset moved overrule free-member"],
  ["Access", "pki ca access"],
];

const ADDRESS = "ADDR is what a node is called here, or its address.";

function grouped(commands: readonly Usage[]): readonly (readonly [string, readonly Usage[]])[] {
  const named = groups.map(
    ([title, firsts]) =>
      [title, firsts.split(" ").flatMap((first) => commands.filter(({ words }) => words[0] === first))] as const,
  );
  const other = commands.filter((command) => !named.some(([, members]) => members.includes(command)));
  return [...named, ["Other", other] as const].filter(([, members]) => members.length > 0);
}

/** One screen. */
export function overview(commands: readonly Usage[]): string {
  const rows = grouped(commands).map(
    ([title, members]) => [title, [...new Set(members.map(({ words }) => words[0]))].join(" ")] as const,
  );
  return paragraphs(
    "usage: cctl COMMAND",
    `Begin here:\n${columns(firstSteps)}`,
    `Commands:\n${columns(rows)}`,
    flagLines(globalFlags),
    `${ADDRESS}\n\`cctl help COMMAND\` says more of one, \`cctl help all\` a line of each.`,
  );
}

/** A line for each; under titles where they are of several groups. */
export function listing(commands: readonly Usage[]): string {
  const all = grouped(commands);
  const parts = all.map(([title, members]) => `${all.length > 1 ? `${title}:\n` : ""}${commandLines(members)}`);
  return paragraphs("usage: cctl COMMAND", ...parts, flagLines(globalFlags));
}

/** `longer`: the commands that begin with its word. */
export function commandHelp(command: Usage, longer: readonly Usage[]): string {
  const { operands, summary, flags } = command;
  const more = flags.length === 0 ? "" : " [FLAG…]";
  return paragraphs(
    `usage: cctl ${usageOf(command) + more}`,
    summary,
    flagLines([...flags, ...globalFlags]),
    longer.length === 0 ? "" : `Beside it:\n${commandLines(longer)}`,
    operands.includes("ADDR") ? ADDRESS : "",
  );
}

const paragraphs = (...texts: readonly string[]): string => `${texts.filter((text) => text !== "").join("\n\n")}\n`;

const usageOf = ({ words, operands }: Usage): string => `${words.join(" ")} ${operands}`.trim();

const commandLines = (commands: readonly Usage[]): string =>
  columns(commands.map((command) => [usageOf(command), command.summary]));

const flagLines = (flags: readonly FlagSpec[]): string =>
  columns(
    flags.map(({ name, short, value, help }) => {
      const dashes = `${short === undefined ? "    " : `-${short}, `}--${name}`;
      return [value === undefined ? dashes : `${dashes} ${value}`, help];
    }),
  );

function columns(rows: readonly (readonly [string, string])[]): string {
  const width = Math.max(...rows.map(([left]) => left.length));
  return rows.map(([left, right]) => `  ${left.padEnd(width)}  ${right}`).join("\n");
}
