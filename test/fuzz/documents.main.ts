/**
 * Runs the document fuzzer as `bun test/fuzz/documents.main.ts DIRECTORY RUNS SEED`, in its own process so that it can
 * be killed. Each document is saved in DIRECTORY first, so that one that hangs or crashes the process can be shown.
 */
import * as fc from "fast-check";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "../../config/load.ts";
import { listSecretFields } from "../../config/secrets/secrets.ts";
import { mutateText } from "./mutations.ts";
import { readCaseTable } from "../support/cases.ts";
import { checkDocumentProperties, FUZZ_NOW_MS } from "./properties.ts";
import { pickRandom, type DrawRandomInt } from "./secrets.ts";
import { generateDocumentWithMistakes, type FuzzDocument } from "./mistakes.ts";

const MAX_DOCUMENT_MS = 1000;
const repository = join(import.meta.dir, "../..");

interface Base {
  readonly text: string;
  readonly secrets: readonly string[];
}

function readBases(): readonly Base[] {
  const directory = join(repository, "docs/examples");
  const examples = readdirSync(directory)
    .filter((name) => name.endsWith(".yaml"))
    .map((name) => readFileSync(join(directory, name), "utf8"));
  const cases = readCaseTable<{ readonly name: string; readonly document: string }>("config").map(
    ({ document }) => document,
  );
  return [...examples, ...examples, ...cases].map((text) => {
    const { document } = parseDocument(text, { nowMs: FUZZ_NOW_MS });
    const fields = document === undefined ? [] : listSecretFields(document);
    const secrets = fields.map(({ inline }) => inline?.reveal() ?? "").filter(({ length }) => length >= 6);
    return { text, secrets };
  });
}

function draw(bases: readonly Base[], next: DrawRandomInt): FuzzDocument {
  const kind = next(3);
  if (kind < 2) return generateDocumentWithMistakes(next);
  const { text, secrets } = kind === 2 ? pickRandom(next, bases) : generateDocumentWithMistakes(next);
  return { text: mutateText(next, text), secrets };
}

const natural = (max: number): fc.Arbitrary<number> => fc.nat(max);

async function main(directory: string, numRuns: number, seed: number): Promise<void> {
  const bases = readBases();
  const current = join(directory, "document");
  const total = { documents: 0, valid: 0, slowestMs: 0 };
  const property = fc.property(fc.gen(), async (gen) => {
    const document = draw(bases, (max) => gen(natural, Math.max(0, max)));
    writeFileSync(current, document.text);
    const isValid = await measured(document);
    total.documents++;
    if (isValid) total.valid++;
  });
  async function measured(document: FuzzDocument): Promise<boolean> {
    const began = performance.now();
    try {
      const isValid = await checkDocumentProperties(document);
      const tookMs = performance.now() - began;
      total.slowestMs = Math.max(total.slowestMs, tookMs);
      if (tookMs <= MAX_DOCUMENT_MS) return isValid;
    } catch (error) {
      throw new Error(
        `${error instanceof Error ? error.stack : String(error)}\ndocument: ${JSON.stringify(document.text)}`,
      );
    }
    // Measure again by CPU time, because the delay may have come from the machine and not from the document.
    const before = process.cpuUsage();
    const isValid = await checkDocumentProperties(document);
    const tookMs = process.cpuUsage(before).user / 1000;
    if (tookMs > MAX_DOCUMENT_MS)
      throw new Error(`it took ${Math.round(tookMs)} ms\ndocument: ${JSON.stringify(document.text)}`);
    return isValid;
  }
  await fc.assert(property, { numRuns, seed });
  writeFileSync(join(directory, "total"), JSON.stringify(total));
}

const [directory = "", runs = "0", seed = "0"] = process.argv.slice(2);
await main(directory, Number(runs), Number(seed));
