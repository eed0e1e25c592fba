/** Runs cctl as a process that a test can watch, answer and kill. Its output goes to the test's log as it arrives. */
import type { TestCctlUser } from "../../../sandbox/qemu/node.ts";
import { until } from "../../../sandbox/until.ts";
import { isPrerequisiteMet } from "../../runner/needs.ts";
import { NEEDS_REAL_PODS } from "../harness/workload.ts";

export interface CctlRun {
  readonly process: Bun.Subprocess;
  /** Returns the standard output and the standard error so far. */
  readonly output: () => string;
  readonly finished: Promise<{ readonly exitCode: number; readonly output: string }>;
}

/** A reply is typed once its prompt has appeared after the previous reply. */
export interface PromptReply {
  readonly prompt: RegExp;
  readonly keys: string;
}

/** The limit ends a cctl that waits at a prompt which the test does not expect. Real nodes take much longer to join. */
const RUN_TIMEOUT_MS = isPrerequisiteMet(NEEDS_REAL_PODS) ? 1_080_000 : 540_000;

function createTranscript(argv: readonly string[]) {
  const startedMs = performance.now();
  const decoder = new TextDecoder();
  let text = "";
  process.stdout.write(`$ cctl ${argv.join(" ")}\n`);
  return {
    read: (): string => text,
    append: (bytes: Uint8Array): void => {
      const chunk = Bun.stripANSI(decoder.decode(bytes, { stream: true })).replaceAll("\r", "");
      const seconds = ((performance.now() - startedMs) / 1000).toFixed(1).padStart(6);
      text += chunk;
      for (const line of chunk.split("\n").filter(Boolean)) process.stdout.write(`${seconds} ${line}\n`);
    },
  };
}

export function startCctl(
  { launch, directory }: TestCctlUser,
  argv: readonly string[],
  timeoutMs = RUN_TIMEOUT_MS,
): CctlRun {
  const transcript = createTranscript(argv);
  const options = { cwd: directory, env: launch.env, timeout: timeoutMs };
  const child = Bun.spawn([...launch.command, ...argv], { ...options, stdin: "ignore", stderr: "pipe" });
  const reading = [child.stdout, child.stderr].map(async (stream) => {
    for await (const bytes of stream) transcript.append(bytes);
  });
  const finished = Promise.all([child.exited, ...reading]).then(([exitCode]) => ({
    exitCode,
    output: transcript.read(),
  }));
  return { process: child, output: transcript.read, finished };
}

/** Waits while cctl runs, and throws if it ends first. */
export async function waitDuring<T>(run: CctlRun, what: string, find: () => T | undefined): Promise<T> {
  const hasEnded = (): boolean => run.process.exitCode !== null || run.process.signalCode !== null;
  await until(what, async () => find() !== undefined || hasEnded(), { limitMs: 600_000, everyMs: 100 });
  const found = find();
  if (found === undefined) throw new Error(`cctl ended while the test waited for ${what}`);
  return found;
}

/** Runs cctl to its end and returns its output. Throws if it fails. */
export async function runCctlOrThrow(operator: TestCctlUser, argv: readonly string[]): Promise<string> {
  const { exitCode, output } = await startCctl(operator, argv).finished;
  if (exitCode !== 0) throw new Error(`cctl ${argv.join(" ")} exited with ${exitCode}\n${output}`);
  return output;
}

/** Runs cctl on a terminal. The result lists the replies whose prompts never appeared. */
export async function runCctlOnTerminal(
  { launch, directory }: TestCctlUser,
  argv: readonly string[],
  replies: readonly PromptReply[],
): Promise<{ readonly exitCode: number; readonly output: string; readonly unused: readonly PromptReply[] }> {
  const transcript = createTranscript(argv);
  const unused = [...replies];
  const closed = Promise.withResolvers<void>();
  let answeredLength = 0;
  const child = Bun.spawn([...launch.command, ...argv], {
    cwd: directory,
    env: { ...launch.env, TERM: "xterm" },
    timeout: RUN_TIMEOUT_MS,
    terminal: {
      cols: 200,
      data: (terminal, bytes) => {
        transcript.append(bytes);
        const [next] = unused;
        if (next === undefined || !next.prompt.test(transcript.read().slice(answeredLength))) return;
        unused.shift();
        answeredLength = transcript.read().length;
        terminal.write(next.keys);
      },
      exit: () => closed.resolve(),
    },
  });
  const [exitCode] = await Promise.all([child.exited, closed.promise]);
  child.terminal?.close();
  return { exitCode, output: transcript.read(), unused };
}
