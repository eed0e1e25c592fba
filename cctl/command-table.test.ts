import { expect, test } from "bun:test";
import { fillNodeNamePlaceholders } from "./output/insert-node-name.ts";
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
  ["moved n1 --yes", "nodes confirm-hardware"],
  ["cluster peers n1", "cluster vrrp-peers"],
  ["cluster password n1", "cluster vrrp-password"],
  ["cluster private-key n1", "peer private-key"],
  ["cluster preshared-key n1 n2", "peer preshared-key"],
  ["confirm-move n1", "nodes confirm-hardware"],
  ["unlock n1", "luks unlock-system"],
  ["recovery-key n1", "luks recovery-system"],
  ["ca rotate n1", "pki rotate-ca"],
  ["disks n1", "disk list"],

  ["overrule n1", "unfence"],
  ["free-member n1", "remove-unfinished-member"],
  ["cluster names n1 --add k8s.example.net", "cluster sans"],
])("the released command line %j still runs %s, and is hidden from the help", (line, name) => {
  const command = cctlCommands.find(({ words }) => words.join(" ") === name)!;
  expect(commandOf(line.split(" "))).toHaveProperty("run", command.run);
  expect(helpOf(["all"])).toContain(`  ${name} `);
  for (const alias of command.aliases ?? []) expect(helpOf(["all"])).not.toContain(`  ${alias} `);
});

test("every command is in one of the groups in cli/help.ts", () => {
  const help = helpOf(["all"]);
  expect(help).not.toContain("Other:");
  expect(cctlCommands.map(({ words }) => words.join(" ")).filter((name) => !help.includes(`\n  ${name} `))).toEqual([]);
});

test.each(["replace", "move"])("the help of cluster %s and of cluster apply say when to use the other", (verb) => {
  expect(helpOf(["cluster", verb])).toContain(`cctl cluster apply -f FILE --${verb} NAME`);
  expect(helpOf(["cluster", "apply"])).toContain(`cctl cluster ${verb}`);
});

test("a released first word still has help", () => {
  expect(helpOf(["ca"])).toContain("Switch nodes");
});

test.each([
  "cluster peers",
  "cluster password",
  "cluster private-key",
  "cluster preshared-key",
  "confirm-move",
  "unlock",
  "recovery-key",
  "ca rotate",
  "disks",
])("a node's hint to run cctl %s is shown with the current name", (alias) => {
  const command = cctlCommands.find(({ aliases }) => aliases?.includes(alias));
  expect(fillNodeNamePlaceholders(`run \`cctl ${alias} NODE\``, "n1")).toBe(
    `run \`cctl ${command?.words.join(" ")} n1\``,
  );
});

test("no new subcommand takes a word that was a node's name in an earlier release", () => {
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
