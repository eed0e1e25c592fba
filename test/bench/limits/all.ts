import type { Benchmark } from "../model.ts";
import { documentsBenchmark } from "./documents.ts";
import { nodesBenchmark, oversizedPushBenchmark } from "./client.ts";
import { pruneBenchmark, refusalsBenchmark } from "./history.ts";

/** Each of these measures at the usual size and at ten times that, to show how the cost grows. */
export const limitsBenchmarks: readonly Benchmark[] = [
  refusalsBenchmark,
  pruneBenchmark,
  nodesBenchmark,
  oversizedPushBenchmark,
  documentsBenchmark,
];
