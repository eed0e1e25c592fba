/** Every random choice of a test comes from a fixed seed, which `./dev test --seed N` (CORIUM_SEED) replaces. */
import { createHash } from "node:crypto";

export const DEFAULT_TEST_SEED = 20_261_226;
export const MAX_TEST_SEED = 2 ** 31 - 2;

/** Returns the seed that was given for this run, if any. */
export function readSeedOverride(): number | undefined {
  const text = process.env["CORIUM_SEED"] ?? process.env["CORIUM_FUZZ_SEED"];
  if (text === undefined) return undefined;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= MAX_TEST_SEED) return Number(text);
  throw new Error(`CORIUM_SEED must be a number from 1 to ${MAX_TEST_SEED}, not "${text}"`);
}

/** Returns the seed of a test and prints it; the runner repeats it on the file's line. */
export function testSeed(fixed = DEFAULT_TEST_SEED): number {
  const seed = readSeedOverride() ?? fixed;
  process.stderr.write(`seed: ${seed}\n`);
  return seed;
}

/** Returns the seeds that `testSeed` printed into a test's output. */
export const parsePrintedSeeds = (output: string): readonly string[] => [
  ...new Set(output.match(/(?<=^seed: )\d+$/gm)),
];

let calls = 0;

/** Returns different bytes on each call, but the same series in every run. Use it for keys and filler. */
export function seededBytes(length: number): Buffer {
  calls += 1;
  return createHash("shake256", { outputLength: length })
    .update(`${readSeedOverride() ?? DEFAULT_TEST_SEED}/${calls}`)
    .digest();
}
