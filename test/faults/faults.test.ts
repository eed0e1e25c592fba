/** docs/faults.md says what the product says: each fault is brought about, and each command is read by cctl. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { interpret } from "../../cctl/command-table.ts";
import { blocksOf, commandsOf, root } from "../support/guides.ts";
import { PROVOKED } from "./provoke.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const PAGE = "docs/faults.md";
const page = readFileSync(join(root, PAGE), "utf8");

const faults = page
  .split(/^### /m)
  .slice(1)
  .map((section) => ({
    heading: section.split("\n")[0] ?? "",
    exitStatus: /exit status (\d)/.exec(section)?.[1],
    sentences: blocksOf(PAGE, section).flatMap(({ kind, text }) => (kind === "text" ? text.trim().split("\n") : [])),
  }));

/** `<…>` is anything within a line; all else is meant letter by letter. */
const patternOf = (sentence: string): RegExp =>
  new RegExp(
    sentence
      .split(/<[^>]+>/)
      .map((part) => RegExp.escape(part))
      .join(".+"),
  );

test("a placeholder stands for a part of one line, and nothing else is loose", () => {
  const pattern = patternOf("links[<n>].match: no card '<name>'");
  const said = ["links[0].match: no card 'eth0'", "links[0]-match: no card 'eth0'", "links[0].match: no card 'a\nb'"];
  expect(said.map((text) => pattern.test(text))).toEqual([true, false, false]);
});

test("there are twenty, and each is brought about", () => {
  expect(faults.map(({ heading }) => heading)).toEqual(Object.keys(PROVOKED));
  expect(faults).toHaveLength(20);
});

test.each(faults)("$heading", async ({ heading, sentences, exitStatus }) => {
  const said = await PROVOKED[heading]?.();
  expect(sentences).not.toBeEmpty();
  for (const sentence of sentences) expect(said).toMatch(patternOf(sentence));
  if (exitStatus !== undefined) expect(said).toEndWith(`[exit ${exitStatus}]`);
});

test("each command of the page is one", () => {
  const prose = page.replaceAll(/^```[^]*?^```$/gm, "");
  const commands = [
    ...blocksOf(PAGE, page).flatMap((block) => (block.kind === "sh" ? commandsOf(block) : [])),
    ...[...prose.matchAll(/`(cctl\s[^`]+)`/g)].map(([, line = ""]) => line.split(/\s+/)),
  ];
  expect(commands.length).toBeGreaterThan(30);
  const refused = commands.flatMap(([, ...argv]) => {
    // What needs no node is `corium`'s too, and read there.
    if (argv[0] === "validate") return argv.length === 2 ? [] : [argv.join(" ")];
    const meant = interpret(argv);
    return meant.ok ? [] : [`${argv.join(" ")}: ${meant.error.message}`];
  });
  expect(refused).toEqual([]);
});

test.each([PAGE, "docs/api.md"])("each link of %s leads to a page and its heading", (from) => {
  const anchorOf = (heading: string): string =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-");
  const links = [...readFileSync(join(root, from), "utf8").matchAll(/\]\((?!https:)([^)#]*)#?([^)]*)\)/g)];
  const broken = links.filter(([, file = "", anchor]) => {
    const path = file === "" ? join(root, from) : join(root, from, "..", file);
    if (!existsSync(path)) return true;
    const headings = [...readFileSync(path, "utf8").matchAll(/^#+ (.*)$/gm)];
    return anchor !== "" && !headings.some(([, heading = ""]) => anchorOf(heading) === anchor);
  });
  expect(links).not.toBeEmpty();
  expect(broken.map(([link]) => link)).toEqual([]);
});
