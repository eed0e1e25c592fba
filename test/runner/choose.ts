/** Parses the command line of test/run.ts and selects the files to run. */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { readSeedOverride, MAX_TEST_SEED } from "../support/seed.ts";
import { TEST_CLASSES, findTestFiles, type TestFile } from "./files.ts";
import { selectShard, selectTiers, TEST_TIERS, type TestShard, type TestTier } from "./tiers.ts";

export const TEST_RUNNER_USAGE = `usage: ./dev test [OPTION…] [PART-OF-A-PATH]…

Runs the checks and the fast tier, which needs neither root nor a system package.
With PART-OF-A-PATH, runs the files of any tier that have it in their path, without the checks.

  --system        run the system tier: crash sweeps, fuzzing, real tools, containers and one VM (needs root)
  --release       run the slow files that must pass before a release (needs root; run it again to resume)
  --all           run the checks and every tier (needs root; run it again to resume)
  --fresh         with --release or --all: ignore the results of earlier runs
  --shard K/N     run only part K of N
  --only CLASS    run only the files of a class: ${TEST_CLASSES.join(", ")}
  --name TEXT     run only the cases that have TEXT in their name
  --through TEXT  also run the cases before them, for files whose cases build on each other
  --seed N        replace every fixed seed
  --k0s FILE      use this k0s instead of the simulator, or "download" for the locked release (or set CORIUM_K0S)
  --images FILE   give a real k0s this image bundle, or "download" for internet access (or set CORIUM_K0S_IMAGES)
  --jobs N        keep N CPUs busy; the default is all of them
  --list          print the selected files and run nothing
  --list-needs    print what the selected files need and run nothing`;

export interface CaseFilter {
  readonly text: string;
  readonly includesEarlier: boolean;
}

export interface TestSelection {
  readonly files: readonly TestFile[];
  readonly allFiles: readonly TestFile[];
  /** What `./dev` must provide or do before the run. */
  readonly needs: readonly string[];
  /** True if files that have passed with their current inputs are not run again. */
  readonly isResumable: boolean;
  readonly isFresh: boolean;
  readonly listing: "files" | "needs" | undefined;
  readonly jobs: number;
  readonly cases: CaseFilter | undefined;
  readonly seed: number | undefined;
  readonly k0s: string | undefined;
  readonly images: string | undefined;
}

function parseCount(flag: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new Error(`${flag} takes a number from 1 to ${max}, not "${text}"`);
}

function parseShard(text: string): TestShard {
  const [number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (number >= 1 && number <= count) return { number, count };
  throw new Error(`--shard takes K/N with K from 1 to N, such as 2/8, not "${text}"`);
}

/** Returns the tiers to search when the command line names none. */
function chooseDefaultTiers(only: readonly string[], hasPaths: boolean): readonly TestTier[] {
  if (hasPaths) return TEST_TIERS;
  return only.length > 0 ? ["fast", "system"] : ["fast"];
}

function parseFilter(name: string | undefined, through: string | undefined): CaseFilter | undefined {
  if (name !== undefined && through !== undefined) throw new Error("pass either --name or --through, not both");
  const text = name ?? through;
  if (text === "") throw new Error("the name of a case must not be empty");
  return text === undefined ? undefined : { text, includesEarlier: through !== undefined };
}

/** Parses the test runner's arguments and selects the test files. Throws if the command line is invalid. */
export function parseTestSelection(repository: string, argv: readonly string[]): TestSelection {
  if (argv.some((word) => /^--turn(=|$)/.test(word)))
    throw new Error(
      "--turn was removed: ./dev test now runs the same files on every commit. " +
        "Use --all for the other virtual machines, or name a file: ./dev test qemu/luks",
    );
  const text = { type: "string" } as const;
  const flag = { type: "boolean", default: false } as const;
  const { values, positionals } = parseArgs({
    args: argv.map((word) => (word === "--nightly" ? "--all" : word)),
    allowPositionals: true,
    options: {
      only: { type: "string", multiple: true, default: [] },
      jobs: text,
      name: text,
      through: text,
      seed: text,
      k0s: text,
      images: text,
      list: flag,
      "list-needs": flag,
      shard: text,
      system: flag,
      release: flag,
      all: flag,
      fresh: flag,
    },
  });
  const only = values.only.flatMap((word) => word.split(","));
  const unknown = only.find((word) => !TEST_CLASSES.some((kind) => kind === word));
  if (unknown !== undefined) throw new Error(`--only takes one of ${TEST_CLASSES.join(", ")}, not "${unknown}"`);
  const isResumable = values.all || values.release;
  if (values.fresh && !isResumable)
    throw new Error("--fresh needs --all or --release; other runs never reuse a result");
  const cases = parseFilter(values.name, values.through);
  if (cases !== undefined && isResumable)
    throw new Error("--all and --release run whole files; leave them out to select cases");
  if (cases !== undefined && positionals.length === 0)
    throw new Error('name the file of the case too: ./dev test main-job --name "power cut"');

  const named = values.all ? TEST_TIERS : (["system", "release"] as const).filter((tier) => values[tier]);
  const isClassWanted = (kind: string): boolean => only.length === 0 || only.includes(kind);
  const tiers = (named.length > 0 ? named : chooseDefaultTiers(only, positionals.length > 0)).filter(
    (tier) => tier !== "fast" || isClassWanted("fast"),
  );
  const allFiles = findTestFiles(repository);
  // A mixed file has the class `system`, but `--only fast` still runs its fast cases.
  const found = allFiles.flatMap((file) =>
    selectTiers([file], isClassWanted(file.kind) ? tiers : tiers.filter((tier) => tier === "fast")),
  );
  const parts = positionals.map((part) => part.replace(/^\.\//, ""));
  const missing = parts.find((part) => !found.some(({ path }) => path.includes(part)));
  if (missing !== undefined) {
    const where = named.length + only.length > 0 ? " among the selected tiers and classes" : "";
    throw new Error(`no test file has "${missing}" in its path${where}; --list --all shows them`);
  }
  const matching = found.filter(({ path }) => parts.length === 0 || parts.some((part) => path.includes(part)));
  const files = values.shard === undefined ? matching : selectShard(matching, parseShard(values.shard));
  if (files.length === 0)
    throw new Error(
      matching.length === 0
        ? "these options select no test file"
        : `shard ${values.shard} has no test file; use fewer shards`,
    );
  const needs = new Set(files.flatMap((file) => file.needs));
  if (parts.length === 0 && tiers.includes("fast")) needs.add("checks");
  return {
    files,
    allFiles,
    needs: [...needs].toSorted(),
    isResumable,
    isFresh: values.fresh,
    listing: values.list ? "files" : values["list-needs"] ? "needs" : undefined,
    jobs: values.jobs === undefined ? availableParallelism() : parseCount("--jobs", values.jobs, 1024),
    cases,
    seed: values.seed === undefined ? readSeedOverride() : parseCount("--seed", values.seed, MAX_TEST_SEED),
    k0s: values.k0s,
    images: values.images,
  };
}
