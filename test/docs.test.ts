/**
 * Checks that the guides' documents and commands are valid. test/stories/guides.test.ts runs their cctl commands on a
 * node.
 */
import { describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { parseCctlCommandLine } from "../cctl/command-table.ts";
import { isClusterFile, parseClusterFile } from "../config/cluster/load.ts";
import { parseDocument } from "../config/load.ts";
import {
  parseCodeBlocks,
  parseBlockCommands,
  checkedDocPaths,
  readGuideCodeBlocks,
  repositoryRoot,
} from "./support/guides.ts";

const blocks = (await Promise.all(checkedDocPaths.map(readGuideCodeBlocks))).flat();
const script = await Bun.file(join(repositoryRoot, "dev")).text();

describe("the guides", () => {
  test("blocks are found, with their kind and the file they are saved as", () => {
    const found = parseCodeBlocks(
      "a.md",
      "x\n```yaml file=n.yaml\nrole: single\n```\n\n```sh\n# why\ncctl status a\n```\n",
    );
    expect(found.map(({ kind, file, line }) => [kind, file, line])).toEqual([
      ["yaml", "n.yaml", 2],
      ["sh", undefined, 6],
    ]);
    expect(parseBlockCommands(found[1] ?? blocks[0]!)).toEqual([["cctl", "status", "a"]]);
    expect(blocks.map(({ kind }) => kind)).toContainValues(["sh", "yaml"]);
  });

  test("each block is run (sh), a document (yaml), or marked as example output (text)", () => {
    const others = blocks.filter(({ kind }) => !["sh", "yaml", "text"].includes(kind));
    expect(others.map(({ page, line, kind }) => `${page}:${line}: ${kind}`)).toEqual([]);
  });

  test("each document is valid", () => {
    for (const { page, line, text } of blocks.filter(({ kind }) => kind === "yaml")) {
      const { findings } = (isClusterFile(text) ? parseClusterFile : parseDocument)(text, {
        file: `${page}:${line}`,
        nowMs: Date.UTC(2026, 0, 1),
      });
      expect(findings).toEqual([]);
    }
  });

  test("each command exists", () => {
    for (const block of blocks.filter(({ kind }) => kind === "sh")) {
      for (const [program, ...argv] of parseBlockCommands(block)) {
        const location = `${block.page}:${block.line}`;
        if (program === "cctl") expect([location, parseCctlCommandLine(argv).ok]).toEqual([location, true]);
        else if (program === "./dev") expect([location, script.includes(`\n  ${argv[0]}`)]).toEqual([location, true]);
        else if (program === "kubectl") expect([location, argv[0]]).toEqual([location, "--kubeconfig"]);
        else expect([location, program]).toEqual([location, program === "npm" ? "npm" : "corium"]);
      }
    }
  });

  test("no page contains merge conflict markers", async () => {
    const unmerged: string[] = [];
    for (const page of checkedDocPaths)
      if (/^<{7} /m.test(await Bun.file(join(repositoryRoot, page)).text())) unmerged.push(page);
    expect(unmerged).toEqual([]);
  });

  test("every ADR has a unique number", () => {
    const numbers = readdirSync(join(repositoryRoot, "docs/adr")).map((name) => name.slice(0, 4));
    expect(numbers.filter((number, index) => numbers.indexOf(number) !== index)).toEqual([]);
  });
});
