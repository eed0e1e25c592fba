/** A benchmark. Compare ratios within one run, because absolute times depend on the machine. */
export interface Benchmark {
  /** The name for running only this benchmark, with `bun run bench NAME`. */
  readonly name: string;
  /** One sentence that says what is measured and what it is compared with. */
  readonly title: string;
  /** Runs the benchmark and returns one line per measurement. */
  run(): Promise<readonly string[]>;
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
}

/**
 * Returns the wall-clock milliseconds of each task in each round. The tasks are interleaved, so that background load
 * affects them equally.
 */
export function timeInterleaved(rounds: number, tasks: readonly (() => void)[]): readonly (readonly number[])[] {
  const times = tasks.map((): number[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [index, task] of tasks.entries()) {
      const began = performance.now();
      task();
      times[index]?.push(performance.now() - began);
    }
  }
  return times;
}

export const formatGoalResult = (isMet: boolean, goal: string): string => `goal ${goal}: ${isMet ? "met" : "MISSED"}`;
