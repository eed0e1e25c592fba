/**
 * The offline commands, which run the node's own code under the same names. They need neither the cctl store nor a
 * node.
 */
import type { CliCommandHandler, CommandIo } from "../../lib/core/command.ts";
import type { CommandUsage } from "../cli/context.ts";

const offlineLoaders: Readonly<Record<string, () => Promise<CliCommandHandler>>> = {
  validate: async () => (await import("../../offline/offline.main.ts")).validateCommand,
  render: async () => (await import("../../offline/render.main.ts")).renderCommand,
  schema: async () => (await import("../../offline/offline.main.ts")).schemaCommand,
  explain: async () => (await import("../../offline/offline.main.ts")).explainCommand,
};

export const offlineCommandUsages: readonly CommandUsage[] = [
  {
    words: ["validate"],
    operands: "FILE…",
    summary: "Validate documents and cluster files offline",
    flags: [{ name: "file", short: "f", value: "FILE", help: "Same as giving FILE as an argument" }],
  },
  {
    words: ["render"],
    operands: "FILE",
    summary: "Print every file that a document generates on a node, offline",
    flags: [],
  },
  { words: ["schema"], operands: "", summary: "Print the document's JSON Schema, for editors", flags: [] },
  {
    words: ["explain"],
    operands: "FIELD",
    summary: "Describe a field of a document or cluster file",
    flags: [],
    async values() {
      const { explainAllFields, explainClusterFileFields } = await import("../../config/explain.ts");
      const fields = [...explainAllFields(), ...explainClusterFileFields()];
      return { FIELD: fields.map(({ pattern }) => pattern.replaceAll("[]", "")) };
    },
  },
];

/** Runs an offline command and returns its exit status. Returns undefined if argv names any other command. */
export async function runIfOfflineCommand(argv: readonly string[], io: CommandIo): Promise<number | undefined> {
  const commandIndex = argv.findIndex((text) => Object.hasOwn(offlineLoaders, text));
  const load = commandIndex === -1 ? undefined : offlineLoaders[argv[commandIndex] ?? ""];
  const isHelp = commandIndex === 1 && argv[0] === "help";
  const isFirst = argv.slice(0, commandIndex).every((text) => text.startsWith("-") || isGlobalFlagValue(argv, text));
  if (load === undefined || !(isHelp || isFirst)) return undefined;
  // Inherit from `io` instead of copying it, because a copy would trigger its slow terminal queries.
  const asCctl = Object.create(io, { program: { value: "cctl" } }) as CommandIo;
  return (await load())(isHelp ? ["--help"] : argv.toSpliced(commandIndex, 1), asCctl);
}

const isGlobalFlagValue = (argv: readonly string[], text: string): boolean => {
  const before = argv[argv.indexOf(text) - 1];
  return before === "--output" || before === "-o" || before === "--dir";
};
