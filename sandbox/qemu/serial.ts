/** Records the output of a VM's serial port, waits for patterns in it, and sends input. */
import { createConnection, type Socket } from "node:net";
import type { Duplex, Readable } from "node:stream";

export interface SerialExpectOptions {
  /** Searches all output so far, not only the output after the last match. */
  readonly fromStart?: boolean;
  /** Fails immediately if this pattern appears, such as a panic while waiting for a login. */
  readonly unless?: RegExp;
}

export interface SerialSession {
  /** Returns all output, without terminal escapes and carriage returns. */
  text(): string;
  tail(lines?: number): string;
  /** Waits for the pattern to appear after the last match. On failure, the error includes the last lines of output. */
  expect(pattern: RegExp, timeoutMs: number, options?: SerialExpectOptions): Promise<RegExpExecArray>;
  send(text: string): void;
  /** Skips the output so far, so that the next `expect` sees only new output. */
  skip(): void;
  close(): void;
}

interface Waiter {
  readonly test: () => boolean;
  readonly fail: (reason: string) => void;
}

const PANIC = /Kernel panic - not syncing[^\n]*/;

/**
 * Matches two kernel oopses that QEMU's emulator (not KVM) sometimes causes. Neither a guest program nor a real CPU can
 * cause them:
 * - One virtual CPU executes a breakpoint that another CPU has just removed while patching kernel code (text_poke_bp in
 *   arch/x86/kernel/alternative.c). Linux then finds no owner for the breakpoint.
 * - A CPU's flags hold an operand of the previous instruction. Bits 22 to 31 of EFLAGS are never set (Intel SDM 1,
 *   3.4.3), so a kernel that prints any of them did not get there by itself.
 */
export const EMULATOR_FAULT_PATTERN = /Oops: int3: 0000 |EFLAGS: (?!00[0-3])[0-9a-f]{8}\b/;

/** A test prints this message when an emulator fault ended its VM. The runner then retries the test file. */
export const EMULATOR_FAULT_MESSAGE = "the VM was stopped because of a QEMU emulator fault";

/**
 * Removes terminal escapes and carriage returns. An escape can span two chunks, so the caller must prepend `rest` to
 * the next chunk.
 */
export function stripTerminalEscapes(input: string): { readonly text: string; readonly rest: string } {
  // Finds an unfinished escape at the end: ESC, or ESC [ with parameters.
  // oxlint-disable-next-line no-control-regex
  const open = /\x1b(?:\[[0-9;?]*)?$/.exec(input);
  const whole = open === null ? input : input.slice(0, open.index);
  const text = whole
    // oxlint-disable-next-line no-control-regex
    .replace(/\x1b(?:\[[0-9;?]*[ -/]*[@-~]|[()][A-Z0-9]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[@-Z\\-_a-z=>78])/g, "")
    .replaceAll("\r", "");
  return { text, rest: open === null ? "" : open[0] };
}

/** Starts recording a serial port. `onEmulatorFault` is called at most once. */
export function attachSerial(socket: Readable | Duplex, name: string, onEmulatorFault?: () => void): SerialSession {
  const decoder = new TextDecoder("utf-8");
  const waiters = new Set<Waiter>();
  let text = "";
  let rest = "";
  let cursor = 0;
  let isClosed = false;
  let isBroken = false;

  socket.on("data", (chunk: Buffer) => {
    const stripped = stripTerminalEscapes(rest + decoder.decode(chunk, { stream: true }));
    rest = stripped.rest;
    const before = text.length;
    text += stripped.text;
    // The oops line can span chunks, so the search starts 100 characters before the new text.
    if (!isBroken && EMULATOR_FAULT_PATTERN.test(text.slice(Math.max(0, before - 100)))) {
      isBroken = true;
      onEmulatorFault?.();
    }
    for (const waiter of waiters) if (waiter.test()) waiters.delete(waiter);
  });
  const end = (): void => {
    isClosed = true;
    for (const waiter of waiters) waiter.fail("the machine is gone");
    waiters.clear();
  };
  socket.on("close", end);
  socket.on("error", end);

  const tail = (lines = 40): string => text.trimEnd().split("\n").slice(-lines).join("\n");
  return {
    text: () => text,
    tail,
    skip: () => {
      cursor = text.length;
    },
    send: (input) => {
      if (!("write" in socket)) throw new Error(`${name}: this console is read-only`);
      socket.write(input);
    },
    close: () => {
      socket.destroy();
    },
    expect: (pattern, timeoutMs, options = {}) => {
      const flags = pattern.flags.replaceAll(/[gy]/g, "");
      const wanted = new RegExp(pattern.source, `${flags}g`);
      const unless = options.unless ?? PANIC;
      const from = options.fromStart === true ? 0 : cursor;
      const { promise, resolve, reject } = Promise.withResolvers<RegExpExecArray>();
      const failure = (reason: string): Error =>
        new Error(
          `${name}: ${reason} while waiting for ${String(pattern)}; the last lines:\n` +
            tail()
              .split("\n")
              .map((line) => `  | ${line}`)
              .join("\n"),
        );
      const fail = (reason: string): void => {
        clearTimeout(timer);
        reject(failure(reason));
      };
      const timer = setTimeout(() => {
        waiters.delete(waiter);
        reject(failure(`timed out after ${timeoutMs / 1000} s`));
      }, timeoutMs);
      const test = (): boolean => {
        wanted.lastIndex = from;
        const match = wanted.exec(text);
        if (match !== null) {
          cursor = Math.max(cursor, match.index + match[0].length);
          clearTimeout(timer);
          resolve(match);
          return true;
        }
        const bad = unless.exec(text.slice(from));
        if (bad !== null) fail(`saw "${bad[0]}"`);
        return bad !== null;
      };
      const waiter: Waiter = { test, fail };
      if (!test()) {
        if (isClosed) fail("the machine is gone");
        else waiters.add(waiter);
      }
      return promise;
    },
  };
}

/** Connects to a Unix socket with retries, because QEMU creates its sockets shortly after it starts. */
export async function connectUnix(path: string, timeoutMs = 20_000, isGone = (): boolean => false): Promise<Socket> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const attempt = Promise.withResolvers<Socket>();
    const socket = createConnection(path);
    socket.once("connect", () => {
      attempt.resolve(socket);
    });
    socket.once("error", attempt.reject);
    try {
      return await attempt.promise;
    } catch (error) {
      if (performance.now() > deadline || isGone())
        throw new Error(`failed to connect to ${path}: ${String(error)}`, { cause: error });
      await Bun.sleep(50);
    }
  }
}
