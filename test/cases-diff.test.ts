/** Runs every case in testdata/cases/diff.jsonl through `corium diff`. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CommandIo } from "../lib/core/command.ts";
import { diffCommand } from "../offline/diff.main.ts";
import type { DiffCase } from "./support/diff-cases.ts";
import { readCaseTable } from "./support/cases.ts";

const cases = readCaseTable<DiffCase>("diff");

const directory = mkdtempSync(join(tmpdir(), "corium-diff-"));
afterAll(() => rmSync(directory, { recursive: true }));
const diff = async (testCase: DiffCase): Promise<object> => {
  const [baseline, proposal] = [join(directory, "baseline.yaml"), join(directory, "proposal.yaml")];
  writeFileSync(baseline, testCase.baseline);
  writeFileSync(proposal, testCase.proposal);
  const output = { out: "", err: "" };
  const io: CommandIo = {
    out: (text) => void (output.out += text),
    err: (text) => void (output.err += text),
    readStdin: async () => Buffer.from(""),
    env: {},
    isTerminal: false,
    columns: 80,
    signal: new AbortController().signal,
  };
  const exit = await diffCommand(["--output", "json", baseline, proposal], io);
  expect(output.out === "" ? output.err : "").toBe("");
  const diff = JSON.parse(output.out) as DiffCase & { readonly removed: readonly { readonly name: string }[] };
  const { result, restarts } = diff;
  const fields = diff.fields.map(({ path, class: fieldClass }) => ({ path, class: fieldClass }));
  const removed = (diff.removed as readonly { readonly name: string }[]).map(({ name }) => name);
  return { result, fields, removed, restarts, exit };
};
for (const testCase of cases) {
  const { result, fields, removed, restarts, exit } = testCase;
  test(`diff: ${testCase.name}`, async () => {
    expect(await diff(testCase)).toEqual({ result, fields, removed, restarts, exit });
  });
}
