/**
 * The property test of the cluster commands. invariants.ts and cluster.ts say what must hold after every run.
 * CORIUM_CLUSTER_CASES sets the number of cases, and `-t "case 7$"` plays one again.
 */
import { test } from "bun:test";
import { testSeed } from "../support/seed.ts";
import { playScenario } from "./scenario.ts";

const seed = testSeed();
const cases = Array.from({ length: Number(process.env["CORIUM_CLUSTER_CASES"] ?? 12) }, (_, at) => at + 1);

test.each(cases)(
  "keeps quorum, follows its plan, reports the truth and converges: case %d",
  (number) => playScenario(`${seed}/${number}`),
  300_000,
);
