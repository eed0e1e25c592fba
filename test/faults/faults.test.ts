/** Checks docs/guides/troubleshooting.md against the product: each fault is reproduced, and each command is parsed by cctl. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseCctlCommandLine } from "../../cctl/command-table.ts";
import { parseCodeBlocks, parseBlockCommands, repositoryRoot } from "../support/guides.ts";
import { FAULT_SCENARIOS } from "./scenarios.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const PAGE = "docs/guides/troubleshooting.md";
const page = readFileSync(join(repositoryRoot, PAGE), "utf8");

const faults = page
  .split(/^### /m)
  .slice(1)
  .map((section) => ({
    heading: section.split("\n")[0] ?? "",
    exitStatus: /exit status (\d)/.exec(section)?.[1],
    sentences: parseCodeBlocks(PAGE, section).flatMap(({ kind, text }) =>
      kind === "text" ? text.trim().split("\n") : [],
    ),
  }));

/** Converts a documented message to a pattern: `<…>` matches anything within a line, and the rest is literal. */
const toMessagePattern = (sentence: string): RegExp =>
  new RegExp(
    sentence
      .split(/<[^>]+>/)
      .map((part) => RegExp.escape(part))
      .join(".+"),
  );

test("a placeholder matches part of one line, and everything else is literal", () => {
  const pattern = toMessagePattern("links[<n>].match: no card '<name>'");
  const output = ["links[0].match: no card 'eth0'", "links[0]-match: no card 'eth0'", "links[0].match: no card 'a\nb'"];
  expect(output.map((text) => pattern.test(text))).toEqual([true, false, false]);
});

test("each documented fault has a scenario that reproduces it", () => {
  expect(faults.map(({ heading }) => heading)).toEqual(Object.keys(FAULT_SCENARIOS));
  expect(faults).not.toBeEmpty();
});

test.each(faults)("$heading", async ({ heading, sentences, exitStatus }) => {
  const output = await FAULT_SCENARIOS[heading]?.();
  expect(sentences).not.toBeEmpty();
  for (const sentence of sentences) expect(output).toMatch(toMessagePattern(sentence));
  if (exitStatus !== undefined) expect(output).toEndWith(`[exit ${exitStatus}]`);
});

test("every command on the page is a valid cctl command", () => {
  const prose = page.replaceAll(/^```[^]*?^```$/gm, "");
  const commands = [
    ...parseCodeBlocks(PAGE, page).flatMap((block) => (block.kind === "sh" ? parseBlockCommands(block) : [])),
    ...[...prose.matchAll(/`(cctl\s[^`]+)`/g)].map(([, line = ""]) => line.split(/\s+/)),
  ];
  expect(commands.length).toBeGreaterThan(30);
  const refused = commands.flatMap(([, ...argv]) => {
    // `validate` needs no node, so it is shared with `corium` and parsed there.
    if (argv[0] === "validate") return argv.length === 2 ? [] : [argv.join(" ")];
    const parsed = parseCctlCommandLine(argv);
    return parsed.ok ? [] : [`${argv.join(" ")}: ${parsed.error.message}`];
  });
  expect(refused).toEqual([]);
});

test.each([PAGE, "docs/guides/use-the-api.md"])("each link in %s points to an existing page and heading", (from) => {
  const anchorOf = (heading: string): string =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-");
  const links = [...readFileSync(join(repositoryRoot, from), "utf8").matchAll(/\]\((?!https:)([^)#]*)#?([^)]*)\)/g)];
  const broken = links.filter(([, file = "", anchor]) => {
    const path = file === "" ? join(repositoryRoot, from) : join(repositoryRoot, from, "..", file);
    if (!existsSync(path)) return true;
    const headings = [...readFileSync(path, "utf8").matchAll(/^#+ (.*)$/gm)];
    return anchor !== "" && !headings.some(([, heading = ""]) => anchorOf(heading) === anchor);
  });
  expect(links).not.toBeEmpty();
  expect(broken.map(([link]) => link)).toEqual([]);
});
