/**
 * The property test of restores. restore-rule.ts says what must hold in every history.
 * CORIUM_CLUSTER_CASES sets the number of histories, and `-t "history 7$"` plays one again.
 */
import { test } from "bun:test";
import { testSeed } from "../support/seed.ts";
import { playHistory } from "./history.ts";

const seed = testSeed();
const cases = Array.from({ length: Number(process.env["CORIUM_CLUSTER_CASES"] ?? 60) }, (_, at) => at + 1);

test.each(cases)(
  "never prefers older or foreign data in silence, and leads to the best data: history %d",
  (number) => playHistory(`${seed}/${number}`),
  300_000,
);

test(
  "asks about a restored controller although its predecessor made the last backup",
  () => playHistory("23/141"),
  300_000,
);
