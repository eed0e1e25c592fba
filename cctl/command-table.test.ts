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

test.each([
  ["moved n1 --yes", "confirm-move"],
  ["overrule n1", "unfence"],
  ["free-member n1", "remove-unfinished-member"],
  ["cluster names n1 --add k8s.example.net", "cluster sans"],
])("the released command line %j still runs %s, and is hidden from the help", (line, name) => {
  const command = cctlCommands.find(({ words }) => words.join(" ") === name)!;
  expect(commandOf(line.split(" "))).toHaveProperty("run", command.run);
  expect(helpOf(["all"])).toContain(`  ${name} `);
  expect(helpOf(["all"])).not.toContain(`  ${command.alias?.join(" ")} `);
});
