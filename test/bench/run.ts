/**
 * Implements `bun run bench [NAME]…`, which prints measurements with the machine and date. Nothing passes or fails
 * here; see docs/benchmarks.md.
 */
import { availableParallelism, release } from "node:os";
import { backupBenchmark } from "./backup.ts";
import { bootBenchmark } from "./boot.ts";
import { clusterFileBenchmark } from "./cluster-file.ts";
import { clusterBenchmark } from "./cluster.ts";
import { daemonBenchmark } from "./daemon.ts";
import { idleBenchmark } from "./idle.ts";
import { limitsBenchmarks } from "./limits/all.ts";
import type { Benchmark } from "./model.ts";
import { startupBenchmark } from "./start.ts";
import { statusBenchmark } from "./status.ts";
import { validateBenchmark } from "./validate.ts";
import { volumesBenchmark } from "./volumes.ts";

const BENCHES: readonly Benchmark[] = [
  idleBenchmark,
  startupBenchmark,
  bootBenchmark,
  clusterBenchmark,
  daemonBenchmark,
  validateBenchmark,
  clusterFileBenchmark,
  statusBenchmark,
  backupBenchmark,
  volumesBenchmark,
  ...limitsBenchmarks,
];

const print = (text: string): void => void process.stdout.write(`${text}\n`);

const names = process.argv.slice(2);
const unknown = names.find((name) => !BENCHES.some((bench) => bench.name === name));
if (unknown !== undefined) {
  process.stderr.write(`no bench '${unknown}'; there are: ${BENCHES.map(({ name }) => name).join(", ")}\n`);
  process.exit(2);
}
const date = new Date().toISOString().slice(0, 10);
print(
  `${date}, ${process.arch}, ${availableParallelism()} cores, Linux ${release().split("-")[0]}, Bun ${Bun.version}`,
);
for (const bench of BENCHES.filter(({ name }) => names.length === 0 || names.includes(name))) {
  print(`\n${bench.name}: ${bench.title}`);
  for (const line of await bench.run()) print(`  ${line}`);
}
