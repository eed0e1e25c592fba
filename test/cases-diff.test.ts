/** All of diff.jsonl beside the repository, through `corium diff` itself. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { CommandIo } from "../kit/command.ts";
import { diffCommand } from "../supervisor/offline/diff.main.ts";
import type { DiffCase } from "./support/diff-cases.ts";
import { isPending, noLongerPending, readCases, strangers } from "./support/shared-cases.ts";

const cases = readCases<DiffCase>("diff");

if (cases === undefined) test.skip("diff cases [needs ../shared]", () => {});
else {
  const folder = mkdtempSync(join(tmpdir(), "corium-diff-"));
  const held: string[] = [];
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
      const found = await diff(one);
      const wanted = { result, fields, removed, restarts, exit };
      if (isDeepStrictEqual(found, wanted)) held.push(one.name);
      if (!isPending("diff", one.name)) expect(found).toEqual(wanted);
      else if (held.includes(one.name)) throw new Error(noLongerPending("diff", one.name));
    });
  }
  test("diff cases: the count, and no pending one that is not there", () => {
    process.stderr.write(`diff cases: ${held.length} of ${cases.length} hold\n`);
    expect(strangers("diff", cases)).toEqual([]);
  });
}
