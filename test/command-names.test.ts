/** Tests that the messages of cctl and of a node name only commands that `cctl help` shows. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseCctlCommandLine } from "../cctl/command-table.ts";
import { findRepositoryFiles } from "./runner/files.ts";
import { isTest, withoutComments } from "./support/import-graph.ts";

const root = join(import.meta.dir, "..");
const help = parseCctlCommandLine(["help", "all"]);
const helpText = help.ok && "help" in help.value ? help.value.help : "";
const shown = ["help", ...(helpText.match(/(?<=^ {2})[a-z][a-z-]*(?: [a-z][a-z-]*)*/gm) ?? [])];
const startsWithWords = (text: string, words: string): boolean => `${text} `.startsWith(`${words} `);

/** Prose also has "cctl" as its subject, so an unknown word counts only in quotes or after "run". */
function findWrongCommands(source: string): readonly string[] {
  const mentions = source.matchAll(/(\\`|\w `|\brun:? )?\bcctl (?:--dir \S+ )?([a-z][a-z-]*(?: [a-z][a-z-]*)*)/g);
  return [...mentions].flatMap(([, lead, words = ""]) => {
    const isShown = shown.some((name) => startsWithWords(words, name) || startsWithWords(name, words));
    return lead !== undefined && !isShown ? words : [];
  });
}

test("finds unknown commands", () => {
  const source = "run cctl disks; use `cctl disk wipe NODE`; cctl cannot run `cctl disk list NODE`";
  expect(findWrongCommands(source)).toEqual(["disks", "disk wipe"]);
});

test("no message names an unknown command", () => {
  const files = findRepositoryFiles(root, "").filter((file) => /\.tsx?$/.test(file) && !isTest(file));
  expect(files).toContain("supervisor/encryption/problems.ts");
  const wrong = files.flatMap((file) => {
    const source = readFileSync(join(root, file), "utf8");
    return source.includes("cctl ") ? findWrongCommands(withoutComments(source)).map((words) => [file, words]) : [];
  });
  expect(wrong).toEqual([]);
});
