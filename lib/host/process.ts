/**
 * Connects a command to its process under Bun or Node: arguments, environment, signals, terminal prompts and exit
 * status.
 */
import { type CliCommandHandler, type CommandIo, SIGTERM_ABORT_REASON } from "../core/command.ts";
import { flushOutput, switchToBufferedOutput, writeOutput } from "./output.ts";

const stopping = new AbortController();

/** Runs a command with the process's arguments, and exits with the command's status. */
export async function runCommandAndExit(program: string, command: CliCommandHandler): Promise<never> {
  for (const name of ["SIGTERM", "SIGINT"] as const) {
    // A second signal exits immediately, so that a command that ignores the abort signal can still be stopped.
    process.on(name, () => {
      if (stopping.signal.aborted) process.exit(130);
      stopping.abort(name === "SIGTERM" ? SIGTERM_ABORT_REASON : undefined);
    });
  }
  let status: number;
  try {
    status = await command(process.argv.slice(2), io);
  } catch (error) {
    // Expected failures are Result values, so any exception here is a bug and is printed with its stack.
    io.err(`${program}: internal error: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`);
    status = 70;
  }
  const failure = await flushOutput();
  if (failure !== undefined) {
    io.err(`${program}: failed to write the output: ${failure.code ?? failure.message}\n`);
    await flushOutput();
    if (status === 0) status = 1;
  }
  process.exit(status);
}

const isInteractive = (): boolean => process.stdin.isTTY === true && process.stderr.isTTY === true;

/**
 * The terminal properties are getters, because accessing the terminal loads the stream modules, which short commands do
 * not need.
 */
const io: CommandIo = {
  out: (text) => writeOutput("stdout", text),
  err: (text) => writeOutput("stderr", text),
  readStdin,
  get ask() {
    return isInteractive() ? ask : undefined;
  },
  get askSecret() {
    return isInteractive() ? askSecret : undefined;
  },
  env: process.env,
  get isTerminal() {
    return process.stdout.isTTY === true;
  },
  get columns() {
    return process.stdout.columns ?? 80;
  },
  signal: stopping.signal,
};

/** Reads stdin, stopping once it exceeds 2 MiB because the input may be endless. */
async function readStdin(): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  // Exit on a signal, because a command that waits for input has changed nothing yet and would otherwise keep waiting.
  const leave = (): never => process.exit(130);
  if (stopping.signal.aborted) leave();
  stopping.signal.addEventListener("abort", leave);
  for await (const chunk of process.stdin as AsyncIterable<Uint8Array>) {
    chunks.push(chunk);
    length += chunk.byteLength;
    if (length > 2 * 1024 * 1024) break;
  }
  stopping.signal.removeEventListener("abort", leave);
  return Buffer.concat(chunks);
}

const ask = async (question: string): Promise<string | undefined> =>
  promptOn(question, switchToBufferedOutput("stderr"));

/** Prompts without echo. In terminal mode readline does the echoing itself, and here its output is discarded. */
async function askSecret(question: string): Promise<string | undefined> {
  const { Writable } = await import("node:stream");
  switchToBufferedOutput("stderr").write(question);
  const answer = await promptOn("", new Writable({ write: (_chunk, _encoding, done) => done() }), true);
  writeOutput("stderr", "\n");
  return answer;
}

async function promptOn(
  question: string,
  output: NodeJS.WritableStream,
  isTerminal = process.env["TERM"] !== "dumb",
): Promise<string | undefined> {
  const { createInterface } = await import("node:readline/promises");
  if (stopping.signal.aborted) return undefined;
  const lines = createInterface({ input: process.stdin, output, terminal: isTerminal });
  // While readline controls the terminal, Ctrl-C arrives as a key press instead of a signal.
  lines.on("SIGINT", () => stopping.abort());
  const close = (): void => lines.close();
  stopping.signal.addEventListener("abort", close);
  const closed = new Promise<undefined>((resolve) => lines.once("close", () => resolve(undefined)));
  try {
    const answer = await Promise.race([lines.question(question).catch(() => undefined), closed]);
    if (answer === undefined) output.write("\n");
    return answer;
  } finally {
    stopping.signal.removeEventListener("abort", close);
    close();
  }
}
