/** The process that a command runs in, under Bun or Node: arguments, environment, signals, the person at it, and its end. */
import { type Command, type CommandIo, TERMINATED } from "../core/command.ts";
import { allWritten, streamOf, write } from "./output.ts";

const stopping = new AbortController();

/** Runs the command with the arguments of the process, and ends the process with its status. */
export async function runProcess(program: string, command: Command): Promise<never> {
  for (const name of ["SIGTERM", "SIGINT"] as const) {
    // The second time the person means it: a command that does not watch the signal must still be stoppable.
    process.on(name, () => {
      if (stopping.signal.aborted) process.exit(130);
      stopping.abort(name === "SIGTERM" ? TERMINATED : undefined);
    });
  }
  let status: number;
  try {
    status = await command(process.argv.slice(2), io);
  } catch (error) {
    // Expected failures are values: whatever arrives here is a bug, and says where.
    io.err(`${program}: internal error: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`);
    status = 70;
  }
  const failure = await allWritten();
  if (failure !== undefined) {
    io.err(`${program}: the output could not be written: ${failure.code ?? failure.message}\n`);
    await allWritten();
    if (status === 0) status = 1;
  }
  process.exit(status);
}

const isInteractive = (): boolean => process.stdin.isTTY === true && process.stderr.isTTY === true;

/** Getters: a look at the terminal loads the runtime's streams, which a short command does without. */
const io: CommandIo = {
  out: (text) => write("stdout", text),
  err: (text) => write("stderr", text),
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

/** No more than shows that it is too long: what comes in may have no end. */
async function readStdin(): Promise<string> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  // Whoever waits for input has changed nothing yet, and would go on waiting.
  const leave = (): never => process.exit(130);
  if (stopping.signal.aborted) leave();
  stopping.signal.addEventListener("abort", leave);
  for await (const chunk of process.stdin as AsyncIterable<Uint8Array>) {
    chunks.push(chunk);
    length += chunk.byteLength;
    if (length > 2 * 1024 * 1024) break;
  }
  stopping.signal.removeEventListener("abort", leave);
  return new TextDecoder().decode(Buffer.concat(chunks));
}

const ask = async (question: string): Promise<string | undefined> => askOn(question, streamOf("stderr"));

/** A terminal of readline's own echoes nothing but what it writes, and that goes nowhere. */
async function askSecret(question: string): Promise<string | undefined> {
  const { Writable } = await import("node:stream");
  streamOf("stderr").write(question);
  const answer = await askOn("", new Writable({ write: (_chunk, _encoding, done) => done() }), true);
  write("stderr", "\n");
  return answer;
}

async function askOn(
  question: string,
  output: NodeJS.WritableStream,
  isTerminal = process.env["TERM"] !== "dumb",
): Promise<string | undefined> {
  const { createInterface } = await import("node:readline/promises");
  if (stopping.signal.aborted) return undefined;
  const lines = createInterface({ input: process.stdin, output, terminal: isTerminal });
  // While readline has the terminal, Ctrl-C is a key and no signal.
  lines.on("SIGINT", () => stopping.abort());
  const close = (): void => lines.close();
  stopping.signal.addEventListener("abort", close);
  const over = new Promise<undefined>((resolve) => lines.once("close", () => resolve(undefined)));
  try {
    const answer = await Promise.race([lines.question(question).catch(() => undefined), over]);
    if (answer === undefined) output.write("\n");
    return answer;
  } finally {
    stopping.signal.removeEventListener("abort", close);
    close();
  }
}
