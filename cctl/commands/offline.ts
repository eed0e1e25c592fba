/** The node's own code, under the same names; it needs neither the store nor a node. */
import type { Command, CommandIo } from "../../lib/core/command.ts";
import type { Usage } from "../cli/context.ts";

const offline: Readonly<Record<string, () => Promise<Command>>> = {
  validate: async () => (await import("../../supervisor/offline/offline.main.ts")).validateCommand,
  render: async () => (await import("../../supervisor/offline/render.main.ts")).renderCommand,
  schema: async () => (await import("../../supervisor/offline/offline.main.ts")).schemaCommand,
  explain: async () => (await import("../../supervisor/offline/offline.main.ts")).explainCommand,
};

export const offlineUsages: readonly Usage[] = [
  { words: ["validate"], operands: "FILE…", summary: "check documents offline, with the node's own code", flags: [] },
  {
    words: ["render"],
    operands: "FILE",
    summary: "print every file that a document makes of a node, offline",
    flags: [],
  },
  { words: ["schema"], operands: "", summary: "the JSON Schema of the document, for editors", flags: [] },
  {
    words: ["explain"],
    operands: "FIELD",
    summary: "what a field of the document is",
    flags: [],
    values: async () => ({
      FIELD: (await import("../../config/explain.ts")).explainAll().map(({ pattern }) => pattern.replaceAll("[]", "")),
    }),
  },
];

/** The exit status; undefined for a line that asks for another command. */
export async function runOffline(argv: readonly string[], io: CommandIo): Promise<number | undefined> {
  const word = argv.findIndex((text) => Object.hasOwn(offline, text));
  const load = word === -1 ? undefined : offline[argv[word] ?? ""];
  const isHelp = word === 1 && argv[0] === "help";
  const isFirst = argv.slice(0, word).every((text) => text.startsWith("-") || isValue(argv, text));
  if (load === undefined || !(isHelp || isFirst)) return undefined;
  // No copy: that would ask `io` about the terminal, which takes time.
  const asCctl = Object.create(io, { program: { value: "cctl" } }) as CommandIo;
  return (await load())(isHelp ? ["--help"] : argv.toSpliced(word, 1), asCctl);
}

const isValue = (argv: readonly string[], text: string): boolean => {
  const before = argv[argv.indexOf(text) - 1];
  return before === "--output" || before === "-o" || before === "--dir";
};
