/**
 * A root shell for tests on the second serial port. It works with an image built with `--dev-shell` (bash on a
 * terminal) and with the mini guest.
 */
import type { SerialSession } from "./serial.ts";

export interface ShellResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface GuestShell {
  /** Waits until the guest's shell responds. Call this again after each reboot. */
  waitReady(timeoutMs: number): Promise<void>;
  /** Runs a script with sh and no input. The exit code is that of its last command. */
  run(script: string, timeoutMs?: number): Promise<ShellResult>;
  /**
   * Runs a script and returns its stdout without the final newline. If the script fails, throws an error with all its
   * output.
   */
  must(script: string, timeoutMs?: number): Promise<string>;
}

/** Adds a `must` method that calls the shell's `run` and throws on failure. */
export const addRunOrThrowMethod = (name: string, shell: Omit<GuestShell, "must">): GuestShell => ({
  ...shell,
  must: async (script, timeoutMs) => {
    const result = await shell.run(script, timeoutMs);
    if (result.exitCode !== 0)
      throw new Error(
        `${name}: script exited with status ${result.exitCode}: ${script}\n${result.stdout}${result.stderr}`,
      );
    return result.stdout.replace(/\n$/, "");
  },
});

/** The tty buffer holds 4096 bytes and there is no flow control, so longer scripts are sent in chunks. */
const CHUNK_LENGTH = 1500;

export function attachGuestShell(serial: SerialSession, name: string): GuestShell {
  let last: Promise<unknown> = Promise.resolve();
  let counter = 0;

  async function exchange(line: string, timeoutMs: number): Promise<string> {
    const id = `t${process.pid}x${++counter}`;
    serial.skip();
    const from = serial.text().length;
    // The shell has to evaluate the sum, so an echo of the command line cannot be mistaken for the response.
    serial.send(`${line}\necho; echo "${id}:$((40+2)):$rc:"\n`);
    const match = await serial.expect(new RegExp(`\\n${id}:42:(\\d*):`), timeoutMs);
    return `${match[1] ?? ""}\n${serial.text().slice(from, match.index)}`;
  }

  async function runNow(script: string, timeoutMs: number): Promise<ShellResult> {
    const encoded = Buffer.from(script).toString("base64");
    for (let at = 0; at < encoded.length || at === 0; at += CHUNK_LENGTH)
      await exchange(
        `printf %s '${encoded.slice(at, at + CHUNK_LENGTH)}' ${at === 0 ? ">" : ">>"}/run/.t64; rc=$?`,
        120_000,
      );
    const response = await exchange(
      "base64 -d </run/.t64 >/run/.t; sh /run/.t >/run/.to 2>/run/.te </dev/null; rc=$?; " +
        "echo '<<'; base64 </run/.to; echo '--'; base64 </run/.te; echo '>>'",
      timeoutMs,
    );
    const [code = "", ...rest] = response.split("\n");
    const body = /<<\n([\s\S]*)--\n([\s\S]*)>>/.exec(rest.join("\n"));
    if (body === null || code === "") throw new Error(`${name}: unexpected response from the shell:\n${response}`);
    const decode = (text = ""): string => Buffer.from(text.replaceAll(/\s/g, ""), "base64").toString();
    return { exitCode: Number(code), stdout: decode(body[1]), stderr: decode(body[2]) };
  }

  /** Runs commands one at a time, because the serial port is a single stream. */
  function queue<T>(work: () => Promise<T>): Promise<T> {
    const next = last.then(work, work);
    last = next.catch(() => undefined);
    return next;
  }

  const run: GuestShell["run"] = (script, timeoutMs = 180_000) => queue(() => runNow(script, timeoutMs));
  return addRunOrThrowMethod(name, {
    run,
    waitReady: (timeoutMs) =>
      queue(async () => {
        const deadline = performance.now() + timeoutMs;
        for (;;) {
          try {
            // Turns off echo, the line length limit and carriage returns.
            await exchange("stty raw -echo 2>/dev/null; PS1=; rc=0", 2000);
            return;
          } catch (error) {
            if (String(error).includes("the machine is gone"))
              throw new Error(`${name}: the machine is gone; no root shell had started on ttyS1`, { cause: error });
            if (performance.now() > deadline)
              throw new Error(`${name}: no root shell on ttyS1 within ${timeoutMs / 1000} s`, { cause: error });
          }
        }
      }),
  });
}
