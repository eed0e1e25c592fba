/** Prints the progress of `./dev up` and runs its subprocesses. */
import { join } from "node:path";
import { DEV_UP_DIRECTORY } from "./machine.ts";

export const REPOSITORY_ROOT = join(import.meta.dir, "../..");
export const DEV_UP_CCTL_DIRECTORY = join(DEV_UP_DIRECTORY, "cctl");
export const DEV_UP_CCTL_PATH = join(REPOSITORY_ROOT, "out/cctl");
const startedMs = performance.now();

export function printDevUpProgress(text: string): void {
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  process.stderr.write(
    `${process.stderr.isTTY === true ? "\r\u001b[K" : ""}${String(seconds).padStart(4)}s  ${text}\n`,
  );
}

/**
 * Awaits `work` and prints once what it is waiting for. On a terminal it also shows the elapsed time and the VM's last
 * console line.
 */
export async function waitWithProgress<T>(
  what: string,
  limitSeconds: number,
  work: Promise<T>,
  lastLine: () => string,
): Promise<T> {
  printDevUpProgress(`waiting for ${what} (at most ${limitSeconds} s)`);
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

export interface DevCommandResult {
  readonly status: number;
  readonly out: string;
}

export async function runDevCommand(
  argv: readonly string[],
  stderrMode: "shown" | "quiet" = "shown",
): Promise<DevCommandResult> {
  const child = Bun.spawn([...argv], {
    cwd: REPOSITORY_ROOT,
    stdin: "ignore",
    stdout: "pipe",
    stderr: stderrMode === "shown" ? "inherit" : "ignore",
    env: { ...process.env, CORIUM_DIR: DEV_UP_CCTL_DIRECTORY },
  });
  const out = await child.stdout.text();
  return { status: await child.exited, out };
}

export async function runDevCommandOrThrow(argv: readonly string[]): Promise<string> {
  const result = await runDevCommand(argv);
  if (result.status !== 0)
    throw new Error(`${argv.slice(0, 3).join(" ")} … exited with ${result.status}\n${result.out}`);
  return result.out;
}
