/** Runs the compiled binary for the benchmarks of limits. */
import { type DaemonHarness, type TestDaemon, createDaemonHarness } from "../../support/daemon.ts";
import { median } from "../model.ts";

const ROUNDS = 3;
const TIMEOUT_MS = 30_000;

export async function withCompiledBinary<T>(work: (harness: DaemonHarness) => Promise<T>): Promise<T> {
  const harness = createDaemonHarness();
  try {
    harness.build();
    return await work(harness);
  } finally {
    await harness.dispose();
  }
}

/** Runs `corium` with the harness's directory as its home. The status is null if the program timed out. */
export async function runCorium({ corium, folder }: DaemonHarness, line: string) {
  const startedMs = performance.now();
  const child = Bun.spawn([corium, ...line.split(" ")], {
    cwd: folder,
    env: { HOME: folder },
    stderr: "pipe",
    timeout: TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  const [out, err] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  return { status: child.exitCode, out, err, wallMs: performance.now() - startedMs };
}

export async function runCoriumOrThrow(harness: DaemonHarness, line: string, expectedStatus = 0) {
  const result = await runCorium(harness, line);
  if (result.status !== expectedStatus) throw new Error(`${line}: exit status ${result.status}: ${result.err}`);
  return result;
}

/** Returns the median time of a command, formatted, and its last output. */
export async function timeCorium(harness: DaemonHarness, line: string, expectedStatus = 0) {
  const results = [];
  for (let round = 0; round < ROUNDS; round += 1) results.push(await runCoriumOrThrow(harness, line, expectedStatus));
  return { time: `${median(results.map(({ wallMs }) => wallMs)).toFixed(0)} ms`, out: results.at(-1)?.out ?? "" };
}

/** Starts a daemon and claims it under this name. The store must already have a CA. */
export async function startClaimedDaemon(harness: DaemonHarness, name: string): Promise<TestDaemon> {
  const daemon = await harness.start();
  const claim = `--code ${daemon.enrollment().code} --fingerprint ${daemon.fingerprint} --name ${name}`;
  await runCoriumOrThrow(harness, `cctl enroll 127.0.0.1:${daemon.port} ${claim}`);
  return daemon;
}
