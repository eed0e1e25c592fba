import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { parseTestSelection } from "./choose.ts";
import { findTestFiles, MAIN_JOB_TEST_PATH } from "./files.ts";
import { RELEASE_TEST_PATHS } from "./tiers.ts";

const repository = join(import.meta.dir, "../..");
const all = findTestFiles(repository).map(({ path }) => path);
const selected = (...argv: string[]): readonly string[] =>
  parseTestSelection(repository, argv).files.map(({ path }) => path);

const needs = (...argv: string[]) => parseTestSelection(repository, argv).needs;

test("the default run needs only the checks, and a selection only what its files declare", () => {
  expect(needs()).toEqual(["checks"]);
  expect(needs("./raid/")).toEqual([]);
  expect(needs("boot/layout")).toEqual(["sfdisk"]);
  expect(needs("boot/layout", "--only", "fast")).toEqual([]);
});

test("--release and --shard select their files", () => {
  expect(selected("--release").toSorted()).toEqual(RELEASE_TEST_PATHS.toSorted());
  const shards = ["1/2", "2/2"].flatMap((shard) => selected("--all", "--shard", shard));
  expect(shards.toSorted()).toEqual(all.toSorted());
});

test("--all selects every file, --only a class, and a part of a path the files of any tier", () => {
  expect(selected("--all")).toEqual(all);
  expect(selected("--only", "vm")).toEqual([MAIN_JOB_TEST_PATH]);
  expect(selected("--only", "container")).toEqual(
    all.filter((path) => path.endsWith(".container.test.ts") && !RELEASE_TEST_PATHS.includes(path)),
  );
  expect(selected("qemu/luks")).toEqual(["test/qemu/luks.vm.test.ts"]);
});

test.each([
  ["--turn 4", "--turn was removed"],
  ["--turn=4 --all", "--turn was removed"],
  ["--jobs x", "--jobs takes a number"],
  ["--seed 0", "--seed takes a number"],
  ["--only slow", "--only takes one of"],
  ["--shard 3/2", "--shard takes K/N"],
  ["--shard 0/2", "--shard takes K/N"],
  ["--release --shard 99/99", "shard 99/99 has no test file"],
  ["--shard 2", "--shard takes K/N"],
  ["--release raid/", "among the selected tiers"],
  ["--fresh", "--fresh needs --all"],
  ["--name x", "name the file"],
  ["main-job --name x --through y", "not both"],
  ["main-job --name x --all", "whole files"],
  ["--al", "--al"],
  ["no-such-file", "no test file has"],
])("refuses %s", (line, message) => expect(() => selected(...line.split(" "))).toThrow(message));

test("a wrong command line exits with status 2 and prints the usage", () => {
  const result = Bun.spawnSync([process.execPath, "test/run.ts", "--turn", "4"], { cwd: repository });
  expect([result.exitCode, result.stderr.toString()]).toEqual([2, expect.stringMatching(/was removed.*usage: /s)]);
});

test("a slow reader gets the runner's last line", () => {
  // The pipe is nearly full before the runner begins, and is not read for a while.
  const line = '{ head -c 60000 /dev/zero; "$0" test/run.ts --list --all; } | { sleep 3; tail -n 1; }';
  const last = execFileSync("sh", ["-c", line, process.execPath], { cwd: repository, encoding: "utf8" });
  expect(last).toEndWith(` ${all.at(-1) ?? ""}\n`);
});
