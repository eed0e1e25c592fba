/** Parses the command line of test/run.ts and selects the files to run. */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { readSeedOverride, MAX_TEST_SEED } from "../support/seed.ts";
import { TEST_CLASSES, findTestFiles, runsOnEveryCommit, type TestFile } from "./files.ts";

export const TEST_RUNNER_USAGE = `usage: ./dev test [OPTION…] [PART-OF-A-PATH]…

Runs the fixed set, or the files that have PART-OF-A-PATH in their path.

  --all           run every file that has not yet passed with its current inputs
  --fresh         with --all: ignore the results of earlier runs
  --only CLASS    run only the files of a class: ${TEST_CLASSES.join(", ")}
  --name TEXT     run only the cases that have TEXT in their name
  --through TEXT  also run the cases before them, for files whose cases build on each other
  --seed N        replace every fixed seed
  --k0s FILE|sim  use this k0s, or the simulator, in container tests (or set CORIUM_K0S)
  --images FILE   give container nodes this image bundle (or set CORIUM_K0S_IMAGES)
  --jobs N        run N files at once; the default is the number of CPUs
  --list          print the selected files and run nothing`;

export interface CaseFilter {
  readonly text: string;
  readonly includesEarlier: boolean;
}

export interface TestSelection {
  readonly files: readonly TestFile[];
  readonly isAll: boolean;
  readonly isFresh: boolean;
  readonly isList: boolean;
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
      all: flag,
      fresh: flag,
    },
  });
  const only = values.only.flatMap((word) => word.split(","));
  const unknown = only.find((word) => !TEST_CLASSES.some((kind) => kind === word));
  if (unknown !== undefined) throw new Error(`--only takes one of ${TEST_CLASSES.join(", ")}, not "${unknown}"`);
  if (values.fresh && !values.all) throw new Error("--fresh needs --all; other runs never reuse a result");
  const cases = parseFilter(values.name, values.through);
  if (cases !== undefined && values.all) throw new Error("--all runs whole files; leave it out to select cases");
  if (cases !== undefined && positionals.length === 0)
    throw new Error('name the file of the case too: ./dev test main-job --name "power cut"');

  const found = findTestFiles(repository).filter(({ kind }) => only.length === 0 || only.includes(kind));
  const missing = positionals.find((part) => !found.some(({ path }) => path.includes(part)));
  if (missing !== undefined) throw new Error(`no test file has "${missing}" in its path; --list --all shows them`);
  return {
    files:
      positionals.length > 0
        ? found.filter(({ path }) => positionals.some((part) => path.includes(part)))
        : found.filter((file) => values.all || runsOnEveryCommit(file)),
    isAll: values.all,
    isFresh: values.fresh,
    isList: values.list,
    jobs: values.jobs === undefined ? availableParallelism() : parseCount("--jobs", values.jobs, 1024),
    cases,
    seed: values.seed === undefined ? readSeedOverride() : parseCount("--seed", values.seed, MAX_TEST_SEED),
    k0s: values.k0s,
    images: values.images,
  };
}
