/** Runs the real find and rm in a temporary directory. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { createRealHost } from "../../lib/host/real.ts";
import { deleteDataArgv } from "./argv.ts";
import { hasFindSucceeded } from "./parse.ts";

let root = "";
beforeEach(() => {
  root = realpathSync(mkdtempSync(`${tmpdir()}/corium-delete-`));
  for (const name of ["a*", "ab"]) {
    mkdirSync(`${root}/${name}/inner`, { recursive: true });
    for (const file of [".hidden", "-rf", "inner/file"]) writeFileSync(`${root}/${name}/${file}`, "");
  }
  symlinkSync(`${root}/ab`, `${root}/a*/link`);
});
afterEach(() => rmSync(root, { recursive: true }));

async function runDelete(path: string, isDirectory: boolean): Promise<void> {
  const argv = deleteDataArgv(`${root}/${path}`, isDirectory);
  expect(await createRealHost({}).exec({ argv })).toSatisfy(hasFindSucceeded);
}
const list = (path: string): readonly string[] => readdirSync(`${root}/${path}`).toSorted();

test("empties only the named directory, and keeps it", async () => {
  await runDelete("a*", true);
  expect([list("a*"), list("ab")]).toEqual([[], ["-rf", ".hidden", "inner"]]);
});

test("deletes only the named file", async () => {
  await runDelete("ab/-rf", false);
  expect(list("ab")).toEqual([".hidden", "inner"]);
});

test("deletes nothing through a parent that is a symbolic link", async () => {
  await runDelete("a*/link/inner", true);
  expect(list("ab/inner")).toEqual(["file"]);
});
