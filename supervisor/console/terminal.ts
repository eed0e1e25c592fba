/** Queues the lines typed on a terminal until they are read. */
import type { Host } from "../../lib/core/ports.ts";
import type { DialogueTerminal } from "./run-dialogue.ts";
import type { Tty } from "./tty.ts";

/** The limit keeps a flooded serial port from filling the memory. */
const MAX_QUEUED_LINES = 64;

export interface LineBufferedTerminal extends DialogueTerminal {
  /** Returns true if a typed line is waiting in the queue. */
  readonly hasLine: () => boolean;
  /** Returns true if the next queued line is blank. */
  readonly isEmptyNext: () => boolean;
  /** Waits until a line arrives, the time has passed, or the program is shutting down. */
  readonly pause: (ms: number) => Promise<void>;
}

/**
 * Echo is turned off with `stty` for secrets, because serial consoles are often logged and the log would contain what
 * was typed.
 */
const sttyArgv = (path: string, isOn: boolean): string[] => ["stty", "-F", path, isOn ? "echo" : "-echo"];

export function createLineBufferedTerminal(
  tty: Tty,
  { clock, exec }: Pick<Host, "clock" | "exec">,
  signal: AbortSignal,
): LineBufferedTerminal {
  const queuedLines: string[] = [];
  let wake = new AbortController();
  tty.onLine((line) => {
    if (queuedLines.length < MAX_QUEUED_LINES) queuedLines.push(line);
    wake.abort();
  });
  const pause = async (ms: number): Promise<void> => {
    wake = new AbortController();
    await clock.sleep(ms, AbortSignal.any([wake.signal, signal]));
  };
  return {
    isScreen: tty.isScreen,
    write: (text) => tty.write(text),
    setEcho: async (isOn) => (await exec({ argv: sttyArgv(tty.path, isOn), timeoutMs: 5_000 })).exitCode === 0,
    forget: () => void queuedLines.splice(0),
    isEmptyNext: () => queuedLines[0]?.trim() === "",
    hasLine: () => queuedLines.length > 0,
    nextLine: async (timeoutMs) => {
      if (queuedLines.length === 0 && timeoutMs > 0 && !signal.aborted) await pause(timeoutMs);
      return queuedLines.shift();
    },
    pause,
  };
}
