/** Times whole programs from start to exit. */
import { inTurns, median } from "./model.ts";

const ROUNDS = 41;

/** The median wall-clock and CPU times of a program. CPU time covers all threads. */
export interface Times {
  readonly wallMs: number;
  readonly processorMs: number;
}

type Env = Readonly<Record<string, string>>;

/** Runs a program and returns the CPU milliseconds that it used. */
export function runProgram(argv: readonly string[], env: Env): number {
  const { exitCode, stderr, resourceUsage } = Bun.spawnSync([...argv], { env });
  if (exitCode !== 0) throw new Error(`${argv.join(" ")}: exit status ${exitCode}: ${stderr.toString()}`);
  return Number(resourceUsage.cpuTime.total) / 1000;
}

export function timePrograms<Name extends string>(
  programs: Readonly<Record<Name, readonly string[]>>,
  env: Env = {},
): Record<Name, Times> {
  const runs = Object.entries<readonly string[]>(programs).map(([name, argv]) => ({
    name,
    argv,
    used: [] as number[],
  }));
  // Warm up first, because the first start reads the program from disk.
  inTurns(
    3,
    runs.map(
      ({ argv }) =>
        () =>
          runProgram(argv, env),
    ),
  );
  const walls = inTurns(
    ROUNDS,
    runs.map(
      ({ argv, used }) =>
        () =>
          used.push(runProgram(argv, env)),
    ),
  );
  const times = runs.map(({ name, used }, at) => [
    name,
    { wallMs: median(walls[at] ?? []), processorMs: median(used) },
  ]);
  return Object.fromEntries(times) as Record<Name, Times>;
}

export const showTimes = (times: Readonly<Record<string, Times>>): readonly string[] =>
  Object.entries(times).map(
    ([name, { wallMs, processorMs }]) =>
      `${`${name}:`.padEnd(19)}${wallMs.toFixed(1).padStart(6)} ms, ${processorMs.toFixed(1).padStart(6)} ms of the processor (medians of ${ROUNDS})`,
  );
