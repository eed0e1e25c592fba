/** The command line of test/run.ts → the files that it runs. */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { type Turn, turnOfCommit } from "./commit-turn.ts";
import { findTestFiles, type TestFile } from "./files.ts";
import { commitsUntil, TURNS } from "./turns.ts";

export const USAGE = `usage: ./dev test [--only fast|loop|vm]… [--all | --turn 1-${TURNS}] [--jobs N] [--list] [PART-OF-A-PATH]…`;

export interface Choice {
  readonly files: readonly TestFile[];
  /** With those that wait for another turn. */
  readonly asked: readonly TestFile[];
  /** Undefined when all that was asked for runs. */
  readonly turn: Turn | undefined;
  readonly jobs: number;
  readonly isList: boolean;
}

function count(flag: string, text: string, most: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= most) return Number(text);
  throw new Error(`${flag} takes a number from 1 to ${most}, not "${text}"`);
}

/** Throws what is wrong with the command line. */
export function choose(repository: string, argv: readonly string[]): Choice {
  const { values, positionals } = parseArgs({
    args: argv.map((word) => (word === "--nightly" ? "--all" : word)),
    allowPositionals: true,
    options: {
      only: { type: "string", multiple: true, default: [] },
      jobs: { type: "string" },
      turn: { type: "string" },
      list: { type: "boolean", default: false },
      all: { type: "boolean", default: false },
    },
  });
  const only = values.only.flatMap((word) => word.split(","));
  const unknown = only.find((word) => !["fast", "loop", "vm"].includes(word));
  if (unknown !== undefined) throw new Error(`--only takes fast, loop or vm, not "${unknown}"`);
  if (values.all && values.turn !== undefined) throw new Error("--all runs every turn: leave it or --turn out");
  const found = findTestFiles(repository).filter(({ kind }) => only.length === 0 || only.includes(kind));
  const missing = positionals.find((part) => !found.some(({ path }) => path.includes(part)));
  if (missing !== undefined) throw new Error(`no test file has "${missing}" in its path; --list --all shows them`);
  const asked = found.filter(({ path }) => positionals.length === 0 || positionals.some((part) => path.includes(part)));

  let turn: Turn | undefined;
  if (values.turn !== undefined) turn = { number: count("--turn", values.turn, TURNS), reason: "by --turn" };
  else if (!values.all && positionals.length === 0 && asked.some(({ kind }) => kind === "vm"))
    turn = turnOfCommit(repository);
  return {
    files: asked.filter(({ path }) => turn === undefined || commitsUntil(path, turn.number) === 0),
    asked,
    turn,
    jobs: values.jobs === undefined ? availableParallelism() : count("--jobs", values.jobs, 1024),
    isList: values.list,
  };
}
