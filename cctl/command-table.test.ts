import { expect, test } from "bun:test";
import { cctlCommands, parseCctlCommandLine } from "./command-table.ts";

function commandOf(argv: readonly string[]) {
  const parsed = parseCctlCommandLine(argv);
  return parsed.ok && "command" in parsed.value ? parsed.value.command : parsed;
}

function helpOf(argv: readonly string[]) {
  const parsed = parseCctlCommandLine(["help", ...argv]);
  return parsed.ok && "help" in parsed.value ? parsed.value.help : "";
}

test.each(cctlCommands.map((command) => [command.words.join(" "), command] as const))(
  "the help of %s ends with a valid example",
  (_, command) => {
    expect(helpOf(command.words)).toEndWith(`Example:\n  ${command.example}\n`);
    const argv = command.example?.match(/"[^"]*"|\S+/g)?.slice(1) ?? [];
    expect(commandOf(argv)).toBe(command);
  },
);

test("every command is in one of the groups in cli/help.ts", () => {
  const help = helpOf(["all"]);
  expect(help).not.toContain("Other:");
  expect(cctlCommands.map(({ words }) => words.join(" ")).filter((name) => !help.includes(`\n  ${name} `))).toEqual([]);
});

test.each(["replace", "move"])("the help of cluster %s and of cluster apply say when to use the other", (verb) => {
  expect(helpOf(["cluster", verb])).toContain(`cctl cluster apply -f FILE --${verb} NAME`);
  expect(helpOf(["cluster", "apply"])).toContain(`cctl cluster ${verb}`);
});

test("no new subcommand takes a word that may be a node's name", () => {
  const takingNodes = cctlCommands
    .filter(({ operands }) => /^\[?ADDR/.test(operands))
    .map(({ words }) => words.join(" "));
  const hiding = cctlCommands.filter(({ words }) => takingNodes.includes(words.slice(0, -1).join(" ")));
  expect(hiding.map(({ words }) => words.join(" ")).toSorted()).toEqual([
    "backup check",
    "backup fetch",
    "backup key",
    "backup list",
    "backup run",
    "time set",
  ]);
});
