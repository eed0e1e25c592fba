import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { findTestFiles, MAIN_JOB_TEST_PATH } from "./files.ts";
import { describeTiersNotRun, RELEASE_TEST_PATHS, selectShard, selectTiers } from "./tiers.ts";

const repository = join(import.meta.dir, "../..");
const all = findTestFiles(repository);
const pathsOf = (files: typeof all) => files.map(({ path }) => path).toSorted();
const read = (path: string) => readFileSync(join(repository, path), "utf8");

test("the fast and system tiers cover the main job, and every file that needs no VM and no earlier release", () => {
  const needsVmOrEarlierRelease = /(?:\.vm|\/(?:released|released-upgrade|rolling-upgrade)\.container)\.test\.ts$/;
  const expected = all.filter(({ path }) => !needsVmOrEarlierRelease.test(path) || path === MAIN_JOB_TEST_PATH);
  const mixed = all.filter(({ isMixed }) => isMixed);
  expect(pathsOf([...selectTiers(all, ["fast"]), ...selectTiers(all, ["system"])])).toEqual(
    pathsOf([...expected, ...mixed]),
  );
});

test("every file of the release tier exists, and the manual says what it covers", () => {
  expect(pathsOf(selectTiers(all, ["release"]))).toEqual(RELEASE_TEST_PATHS.toSorted());
  const manual = read("docs/development/testing.md");
  for (const path of RELEASE_TEST_PATHS) expect(manual).toContain(`| \`${/^test\/([^.]+)/.exec(path)?.[1]}\``);
});

test("the main job and the VM files of the release tier run on an ordinary mini PC", () => {
  for (const path of [MAIN_JOB_TEST_PATH, ...RELEASE_TEST_PATHS.filter((each) => each.endsWith(".vm.test.ts"))])
    expect(read(path), path).toContain("\nsetDefaultVmTraits(ORDINARY_MINI_PC);\n");
});

test.each([1, 2, 7, 1000])("%d shards hold every file exactly once", (count) => {
  const shards = Array.from({ length: count }, (_, index) => selectShard(all, { number: index + 1, count }));
  expect(pathsOf(shards.flat())).toEqual(pathsOf(all));
});

test("the nightly workflow runs every shard, and each one's VM and container budgets leave an hour of the job", () => {
  const { strategy, with: inputs } = parse(read(".github/workflows/nightly.yaml")).jobs.all;
  const count = Number(inputs.arguments.split("/").at(-1));
  const numbers = Array.from({ length: count }, (_, index) => index + 1);
  expect(strategy.matrix.shard).toEqual(numbers);
  const limitMinutes = parse(read(".github/workflows/dev.yaml")).jobs.dev["timeout-minutes"];
  for (const number of numbers) {
    const long = selectShard(all, { number, count }).filter(({ kind }) => kind === "vm" || kind === "container");
    expect(long.reduce((sum, file) => sum + file.budgetSeconds / 60, 0)).toBeLessThan(limitMinutes - 60);
  }
});

test("names the tiers that did not run, and those that ran only in part", () => {
  expect(describeTiersNotRun(all, selectTiers(all, ["fast"]))).toEqual([
    "not run: the system tier (sudo ./dev test --system)",
    "not run: the release tier (sudo ./dev test --release)",
    "not run: the extended tier (sudo ./dev test --all)",
  ]);
  expect(describeTiersNotRun(all, all.slice(1))).toEqual([
    expect.stringMatching(/ 1 of the \d+ files of the fast tier/),
  ]);
  expect(describeTiersNotRun(all, all)).toEqual([]);
});
