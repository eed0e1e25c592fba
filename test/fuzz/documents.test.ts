/**
 * Feeds random valid and broken documents through everything that reads a document. budget: 600 s
 *
 * CORIUM_FUZZ_RUNS and CORIUM_SEED set the number of documents and the seed. The fuzzer runs in its own process,
 * because that is the only way to stop a document that hangs.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listSchemaFields } from "../../config/schema/walk.ts";
import { documentSchema } from "../../config/schema/root.ts";
import { parseDocument } from "../../config/load.ts";
import { testSeed } from "../support/seed.ts";
import { generateValidDocument } from "./grammar.ts";
import { FUZZ_NOW_MS } from "./properties.ts";
import { findLeakedSecretFragment, type DrawRandomInt } from "./secrets.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

/** CI uses a fixed seed, so that a failure is caused by the change under test. Other seeds are for long runs. */
const CI_SEED = 1_142_617_716;
const RUNS = Number(process.env["CORIUM_FUZZ_RUNS"] ?? 5_000);
const SEED = testSeed(CI_SEED);
/** The fuzzer counts as hung after this long without progress. It detects slow documents itself, by CPU time. */
const HANG_MS = 60_000;

/** Creates a reproducible random source, using a Lehmer generator. */
function drawFrom(seed: number): DrawRandomInt {
  let state = seed;
  return (max) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % (max + 1);
  };
}

test("generated documents are valid and cover every field of the schema", () => {
  const draw = drawFrom(7);
  const seen = new Set<string>();
  const collect = (value: unknown, pattern: string): void => {
    if (pattern !== "") seen.add(pattern);
    if (Array.isArray(value)) for (const item of value) collect(item, `${pattern}[]`);
    else if (typeof value === "object" && value !== null) {
      for (const [key, item] of Object.entries(value)) collect(item, pattern === "" ? key : `${pattern}.${key}`);
    }
  };
  let hasSecrets = 0;
  for (let count = 0; count < 600; count++) {
    const { tree, secrets } = generateValidDocument(draw);
    const { findings } = parseDocument(JSON.stringify(tree), { nowMs: FUZZ_NOW_MS });
    expect(findings.filter(({ severity }) => severity === "error")).toEqual([]);
    collect(tree, "");
    if (secrets.length > 0) hasSecrets++;
  }
  const fields = listSchemaFields(documentSchema).map(({ pattern }) => pattern);
  expect(fields.filter((field) => !seen.has(field))).toEqual([]);
  expect(hasSecrets).toBeGreaterThan(100);
});

test("detects part of a secret even if it is escaped or split across lines", () => {
  const secret = '7QXZ"J39\nQX\\ZJé7Q';
  for (const output of [JSON.stringify({ a: secret }), JSON.stringify(JSON.stringify(secret)), "a: 7QX\n  ZJ39"]) {
    expect(findLeakedSecretFragment(output, [secret])).toBeDefined();
  }
  expect(findLeakedSecretFragment("7QXZJ", [secret])).toBeUndefined();
});

/** Returns the document that the fuzzer was last working on. */
const lastDocument = (directory: string): string => {
  const file = join(directory, "document");
  return existsSync(file) ? JSON.stringify(readFileSync(file, "utf8")) : "none yet";
};

test(`${RUNS} documents cause no crash, hang or secret leak, and valid ones render, round-trip and equal themselves`, async () => {
  const directory = mkdtempSync(join(tmpdir(), "corium-fuzz-"));
  const program = join(import.meta.dir, "documents.main.ts");
  const child = Bun.spawn([process.execPath, program, directory, String(RUNS), String(SEED)], {
    stdin: "ignore",
    stdout: "ignore",
    stderr: "pipe",
  });
  let isHung = false;
  const started = Date.now();
  const watch = setInterval(() => {
    const file = join(directory, "document");
    const alive = existsSync(file) ? statSync(file).mtimeMs : started;
    isHung = Date.now() - alive > HANG_MS;
    if (isHung) child.kill("SIGKILL");
  }, 500);
  const stderr = await child.stderr.text();
  await child.exited;
  clearInterval(watch);
  const about = `CORIUM_SEED=${SEED} CORIUM_FUZZ_RUNS=${RUNS}`;
  if (isHung) throw new Error(`${about}: it hangs over ${lastDocument(directory)}`);
  if (child.exitCode !== 0) throw new Error(`${about}: ${stderr}\nlast document: ${lastDocument(directory)}`);
  const total = JSON.parse(readFileSync(join(directory, "total"), "utf8")) as Record<string, number>;
  process.stderr.write(`fuzz of documents: ${JSON.stringify(total)}, ${about}\n`);
  expect(total["documents"]).toBe(RUNS);
  expect(total["valid"]).toBeGreaterThan(RUNS / 10);
  rmSync(directory, { recursive: true, force: true });
}, 3_600_000);
