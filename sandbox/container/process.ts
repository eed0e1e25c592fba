/** Runs programs on the host for the container harness. */
import { openSync, closeSync, readFileSync } from "node:fs";
import type { ShellResult } from "../qemu/shell.ts";

export async function runOnSandboxHost(
  argv: readonly string[],
  timeoutMs = 60_000,
  stdin?: string,
): Promise<ShellResult> {
  const child = Bun.spawn([...argv], {
    stdin: stdin === undefined ? "ignore" : Buffer.from(stdin),
    stdout: "pipe",
    stderr: "pipe",
    timeout: timeoutMs,
    killSignal: "SIGKILL",
  });
  const output = Promise.all([child.stdout.text(), child.stderr.text()]);
  const exitCode = await child.exited;
  // The children of a killed program may keep its pipes open.
  if (child.signalCode === "SIGKILL") return { exitCode, stdout: "", stderr: `killed; the limit is ${timeoutMs} ms` };
  const [stdout, stderr] = await output;
  return { exitCode, stdout, stderr };
}

/** Returns the program's standard output, and throws if it fails. */
export async function runProgramOrThrow(argv: readonly string[], timeoutMs?: number, stdin?: string): Promise<string> {
  const { exitCode, stdout, stderr } = await runOnSandboxHost(argv, timeoutMs, stdin);
  if (exitCode !== 0) throw new Error(`${argv.join(" ")} exited with ${exitCode}\n${stdout}${stderr}`);
  return stdout;
}

/** Starts a program that logs to a file. Unless it is detached, it is killed when this process ends. */
export function startBackgroundProcess(argv: readonly string[], log: string, isDetached: boolean): Bun.Subprocess {
  const output = openSync(log, "a");
  const child = Bun.spawn(isDetached ? [...argv] : ["setpriv", "--pdeathsig", "KILL", ...argv], {
    stdin: "ignore",
    stdout: output,
    stderr: output,
    detached: isDetached,
  });
  closeSync(output);
  child.unref();
  return child;
}

/** Returns an empty string for a file that is missing, such as one in /proc whose process has ended. */
export function readFileOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

export const readChildPids = (pid: number): readonly number[] =>
  readFileOrEmpty(`/proc/${pid}/task/${pid}/children`).split(" ").filter(Boolean).map(Number);

export function killIfPresent(pid: number): void {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
