/** Times whole programs from start to exit. */
import { timeInterleaved, median } from "./model.ts";

const ROUNDS = 41;

/** The median wall-clock and CPU times of a program. CPU time covers all threads. */
export interface ProgramTimes {
  readonly wallMs: number;
  readonly processorMs: number;
}

type Env = Readonly<Record<string, string>>;

/** Runs a program and returns the CPU milliseconds that it used. */
export function runAndMeasureCpuMs(argv: readonly string[], env: Env): number {
  const { exitCode, stderr, resourceUsage } = Bun.spawnSync([...argv], { env });
  if (exitCode !== 0) throw new Error(`${argv.join(" ")}: exit status ${exitCode}: ${stderr.toString()}`);
  return Number(resourceUsage.cpuTime.total) / 1000;
}

export function timePrograms<Name extends string>(
  programs: Readonly<Record<Name, readonly string[]>>,
  env: Env = {},
): Record<Name, ProgramTimes> {
  const runs = Object.entries<readonly string[]>(programs).map(([name, argv]) => ({
    name,
    argv,
    used: [] as number[],
  }));
  // Warm up first, because the first start reads the program from disk.
  timeInterleaved(
    3,
    runs.map(
      ({ argv }) =>
        () =>
          runAndMeasureCpuMs(argv, env),
    ),
  );
  const walls = timeInterleaved(
    ROUNDS,
    runs.map(
      ({ argv, used }) =>
        () =>
          used.push(runAndMeasureCpuMs(argv, env)),
    ),
  );
  const times = runs.map(({ name, used }, at) => [
    name,
    { wallMs: median(walls[at] ?? []), processorMs: median(used) },
  ]);
  return Object.fromEntries(times) as Record<Name, ProgramTimes>;
}

export const formatProgramTimes = (times: Readonly<Record<string, ProgramTimes>>): readonly string[] =>
  Object.entries(times).map(
    ([name, { wallMs, processorMs }]) =>
      `${`${name}:`.padEnd(19)}${wallMs.toFixed(1).padStart(6)} ms, ${processorMs.toFixed(1).padStart(6)} ms of the processor (medians of ${ROUNDS})`,
  );
