/**
 * Opens a terminal device, reads typed lines and writes text. This is the only console file that accesses the machine
 * directly: terminals are not part of the Host interface, because only this entry point uses one.
 */
import type { CommandIo } from "../../lib/core/command.ts";
import { closeSync, constants, createReadStream, openSync, write } from "node:fs";
import { createInterface } from "node:readline";

export interface Tty {
  /**
   * True for a virtual console, which supports cursor control. The device at the other end of a serial line is unknown.
   */
  readonly isScreen: boolean;
  readonly path: string;
  /** Resolves when the device has accepted the text. A stalled line blocks only its own console. */
  write(text: string): Promise<void>;
  onLine(listener: (line: string) => void): void;
  /** Resolves when the line hangs up and no more input can arrive. */
  readonly ended: Promise<void>;
  close(): void;
}

/**
 * With these stty settings, no key sends a signal (Ctrl+C, Ctrl+\, Ctrl+Z) or ends the input (Ctrl+D), and any key
 * undoes Ctrl+S. They also restore echo, in case the previous console exited during a passphrase prompt.
 */
const STTY_SETTINGS = ["-isig", "eof", "undef", "ixany", "echo"];

/** Opens a terminal by name (`tty1`, `ttyS0`, `hvc0`) or by path. */
export function openTty(name: string, term: string | undefined): Tty {
  const path = name.startsWith("/") ? name : `/dev/${name}`;
  // O_NOCTTY keeps this from becoming the controlling terminal, so that a hang-up does not kill the process.
  const fd = openSync(path, constants.O_RDWR | constants.O_NOCTTY);
  Bun.spawnSync(["stty", ...STTY_SETTINGS], { stdio: [fd, "ignore", "ignore"], timeout: 10_000 });
  const input = createReadStream("", { fd, autoClose: false });
  // A hang-up ends the input, and the systemd unit then restarts the console.
  const lines = createInterface({ input });
  const ended = new Promise<void>((resolve) => lines.on("close", resolve).on("error", () => resolve()));
  input.on("error", () => input.destroy());
  return {
    path,
    ended,
    isScreen: /^tty\d+$/.test(name) && term !== "dumb",
    write: (text) => writeAll(fd, Buffer.from(text, "latin1")),
    onLine: (listener) => void lines.on("line", listener),
    close: () => {
      lines.close();
      closeSync(fd);
    },
  };
}

/** Writes in a loop, because a terminal accepts only as many bytes as its buffer holds. */
function writeAll(fd: number, bytes: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    const next = (offset: number): void => {
      if (offset >= bytes.length) return resolve();
      write(fd, bytes, offset, (error, written) => (error === null ? next(offset + written) : reject(error)));
    };
    next(0);
  });
}

/** Opens a terminal, runs `use` on it and always closes it. Returns the exit status for the command. */
export async function runWithTty(name: string, io: CommandIo, use: (tty: Tty) => Promise<void>): Promise<number> {
  let tty: Tty;
  try {
    tty = openTty(name, io.env["TERM"]);
  } catch (error) {
    io.err(`corium: cannot open ${name}: ${error instanceof Error ? error.message : String(error)}\n`);
    return 1;
  }
  try {
    await Promise.race([use(tty), tty.ended]);
  } finally {
    tty.close();
  }
  return 0;
}
