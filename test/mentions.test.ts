/**
 * Checks that everything a message or page tells users to use exists: commands and their flags, fields, pages and API
 * paths.
 */
import { describe, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { Glob } from "bun";
import {
  extractMarkdownCode,
  findDocPageMentions,
  extractStringLiterals,
  findUnknownCctlCommands,
  findUnknownDocumentFields,
  findUnknownCoriumCommands,
  findUnknownApiRoutes,
} from "./support/mentions.ts";

const root = join(import.meta.dir, "..");

async function filesOf(...patterns: readonly string[]): Promise<readonly (readonly [string, string])[]> {
  const names = patterns.flatMap((pattern) => [...new Glob(pattern).scanSync(root)]).toSorted();
  return Promise.all(names.map(async (name) => [name, await Bun.file(join(root, name)).text()] as const));
}

const directories = "{api,apply,boot,cctl,config,disks,iso,k0s,lib,luks,provision,raid,state,supervisor,wireguard}";
const sources = (await filesOf(`${directories}/**/*.ts`)).filter(([name]) => !name.endsWith(".test.ts"));
/** The reference's first column is generated from the schema, and names each field relative to its block. */
const pages = (await filesOf("*.md", "docs/**/*.md")).map(
  ([name, text]) => [name, name === "docs/reference/document.md" ? text.replace(/^\| `\S+`/gm, "|") : text] as const,
);
const examples = await filesOf("docs/examples/*.yaml");

const findBadReferences = (text: string): readonly string[] => [
  ...findUnknownCctlCommands(text),
  ...findUnknownDocumentFields(text),
  ...findUnknownApiRoutes(text),
];

describe("commands, fields and routes that users are pointed to exist", () => {
  test("the checks find deliberate mistakes", () => {
    const code = 'say(`no time; "cctl tiem set" is needed`); // cctl nothing\nconst hint = "cctl pki init makes one";';
    expect(extractStringLiterals(code).flatMap(findBadReferences)).toEqual(["cctl tiem set: no command"]);
    expect(findBadReferences("cctl clock set")).toEqual(["cctl clock set: no command"]);
    expect(findBadReferences("run cctl reset NODE --hard, or cctl -o json status a")).toEqual([
      "cctl reset NODE --hard: no flag --hard",
    ]);
    expect(findBadReferences("cluster.endpoint, cluster.adress and raid[data].devices")).toEqual(["cluster.adress"]);
    expect(findBadReferences("POST /v1/operations/ID/retry, /v1/operation")).toEqual(["/v1/operation"]);
    expect(
      extractMarkdownCode("cctl stops; `cctl stop`\n```sh\ncctl halt a\n```\n").flatMap(findBadReferences),
    ).toHaveLength(2);
    expect(findUnknownCoriumCommands("corium explain FIELD\ncorium explode")).toEqual(["corium explode: no command"]);
    expect([sources.length > 400, pages.length > 40]).toEqual([true, true]);
  });

  /** Each entry has a file's user-facing text, and the parts of it that are marked as code. */
  test.each([
    [
      "messages",
      sources.map(
        ([name, text]) =>
          [name, extractStringLiterals(text), extractStringLiterals(text).flatMap(extractMarkdownCode)] as const,
      ),
    ],
    ["pages", pages.map(([name, text]) => [name, extractMarkdownCode(text), extractMarkdownCode(text)] as const)],
    ["examples", examples.map(([name, text]) => [name, [text], extractMarkdownCode(text)] as const)],
  ])("%s", (_, texts) => {
    const problems = texts.flatMap(([name, prose, code]) =>
      [...prose.flatMap(findBadReferences), ...code.flatMap(findUnknownCoriumCommands)].map(
        (each) => `${name}: ${each}`,
      ),
    );
    expect(texts).not.toBeEmpty();
    expect(problems).toEqual([]);
  });
});

describe("referenced pages exist", () => {
  test("in the program and its comments", () => {
    const missing = sources.flatMap(([name, text]) =>
      findDocPageMentions(text)
        .filter((page) => !existsSync(join(root, page)))
        .map((page) => `${name}: ${page}`),
    );
    expect(missing).toEqual([]);
  });

  test("in links between pages, including the heading", () => {
    const texts = new Map(pages);
    const missing = pages.flatMap(([name, text]) =>
      [...text.replace(/^```.*\n[\s\S]*?^```$/gm, "").matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)/g)].flatMap(
        ([link, target = "", heading]) => {
          const path = target === "" ? name : relative(root, join(root, dirname(name), target));
          if (!existsSync(join(root, path))) return [`${name}: ${link}`];
          const headings = anchorsOf(texts.get(path) ?? "");
          return heading === undefined || headings.includes(heading) ? [] : [`${name}: ${link}: no such heading`];
        },
      ),
    );
    expect(missing).toEqual([]);
  });
});

/** Returns the heading anchors that a Git forge would generate. */
const anchorsOf = (page: string): readonly string[] =>
  [...page.matchAll(/^#+ (.+)$/gm)].map(([, title = ""]) =>
    title
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, "")
      .replaceAll(" ", "-"),
  );
