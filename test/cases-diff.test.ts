/** Every case of testdata/cases/diff.jsonl, through `corium diff` itself. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CommandIo } from "../lib/core/command.ts";
import { diffCommand } from "../supervisor/offline/diff.main.ts";
import type { DiffCase } from "./support/diff-cases.ts";
import { readCases } from "./support/cases.ts";

const cases = readCases<DiffCase>("diff");

const folder = mkdtempSync(join(tmpdir(), "corium-diff-"));
afterAll(() => rmSync(folder, { recursive: true }));
const diff = async (one: DiffCase): Promise<object> => {
  const [baseline, proposal] = [join(folder, "baseline.yaml"), join(folder, "proposal.yaml")];
  writeFileSync(baseline, one.baseline);
  writeFileSync(proposal, one.proposal);
  const said = { out: "", err: "" };
  const io: CommandIo = {
    out: (text) => void (said.out += text),
    err: (text) => void (said.err += text),
    readStdin: async () => "",
    env: {},
    isTerminal: false,
    columns: 80,
    signal: new AbortController().signal,
  };
  const exit = await diffCommand(["--output", "json", baseline, proposal], io);
  expect(said.out === "" ? said.err : "").toBe("");
  const diff = JSON.parse(said.out) as DiffCase & { readonly removed: readonly { readonly name: string }[] };
  const { result, restarts } = diff;
  const fields = diff.fields.map(({ path, class: fieldClass }) => ({ path, class: fieldClass }));
  const removed = (diff.removed as readonly { readonly name: string }[]).map(({ name }) => name);
  return { result, fields, removed, restarts, exit };
};
for (const one of cases) {
  const { result, fields, removed, restarts, exit } = one;
  test(`diff: ${one.name}`, async () => {
    expect(await diff(one)).toEqual({ result, fields, removed, restarts, exit });
  });
}
