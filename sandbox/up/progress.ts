/** Prints the progress of `./dev up` and runs its subprocesses. */
import { join } from "node:path";
import { folder } from "./machine.ts";

export const repository = join(import.meta.dir, "../..");
export const store = join(folder, "cctl");
export const cctl = join(repository, "out/cctl");
const startedMs = performance.now();

export function say(text: string): void {
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  process.stderr.write(
    `${process.stderr.isTTY === true ? "\r\u001b[K" : ""}${String(seconds).padStart(4)}s  ${text}\n`,
  );
}

/**
 * Awaits `work` and prints once what it is waiting for. On a terminal it also shows the elapsed time and the VM's last
 * console line.
 */
export async function waitFor<T>(
  what: string,
  limitSeconds: number,
  work: Promise<T>,
  lastLine: () => string,
): Promise<T> {
  say(`waiting for ${what} (at most ${limitSeconds} s)`);
  const startMs = performance.now();
  const ticker = setInterval(() => {
    if (process.stderr.isTTY !== true) return;
    const waited = Math.round((performance.now() - startMs) / 1000);
    const line = `      ${waited}s  ${lastLine()}`.slice(0, (process.stderr.columns ?? 80) - 1);
    process.stderr.write(`\r\u001b[K${line}`);
  }, 1_000);
  try {
    return await work;
  } finally {
    clearInterval(ticker);
  }
}

export interface Ran {
  readonly status: number;
  readonly out: string;
}

export async function run(argv: readonly string[], stderrMode: "shown" | "quiet" = "shown"): Promise<Ran> {
  const child = Bun.spawn([...argv], {
    cwd: repository,
    stdin: "ignore",
    stdout: "pipe",
    stderr: stderrMode === "shown" ? "inherit" : "ignore",
    env: { ...process.env, CORIUM_DIR: store },
  });
  const out = await child.stdout.text();
  return { status: await child.exited, out };
}

export async function must(argv: readonly string[]): Promise<string> {
  const result = await run(argv);
  if (result.status !== 0)
    throw new Error(`${argv.slice(0, 3).join(" ")} … exited with ${result.status}\n${result.out}`);
  return result.out;
}
