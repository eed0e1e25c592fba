/** Reports what a command waits for whenever it has printed nothing for a while, so that no wait can be silent. */
import type { OpenNodeConnection } from "../../lib/client/connection.ts";
import type { CommandIo } from "../../lib/core/command.ts";
import { formatNodeAddress } from "../../lib/core/node-address.ts";
import type { Clock } from "../../lib/core/ports.ts";
import type { CctlContext, DescribeWait } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";

/** Together, these two stay below the 30 s that the manual promises. */
const QUIET_MS = 24_000;
const DESCRIBE_TIMEOUT_MS = 4_000;

/** Erases the line that the cursor is on. */
export const CLEAR_LINE = "\r\u001b[K";

export interface Heartbeat extends Pick<CctlContext, "io" | "openConnection" | "waits"> {
  readonly stop: () => void;
}

/** Starts the heartbeat. The command must use the returned `io` and `openConnection`, which it observes. */
export function startHeartbeat(
  io: CommandIo,
  openConnection: OpenNodeConnection,
  clock: Pick<Clock, "sleep" | "monotonicMs">,
): Heartbeat {
  const stopped = new AbortController();
  const waits = new Set<DescribeWait>();
  const startedAtMs = clock.monotonicMs();
  let printedAtMs = startedAtMs;
  let isReadingInput = false;
  let hasProgressLine = false;
  let lastNode: string | undefined;

  const printWith =
    (write: CommandIo["out"]) =>
    (text: string): void => {
      if (text === "") return;
      if (hasProgressLine && !text.startsWith(CLEAR_LINE)) io.err(CLEAR_LINE);
      hasProgressLine = text.startsWith(CLEAR_LINE) && text !== CLEAR_LINE;
      printedAtMs = clock.monotonicMs();
      write(text);
    };
  const pauseDuring =
    <A extends unknown[], R>(read: (...args: A) => Promise<R>) =>
    async (...args: A): Promise<R> => {
      isReadingInput = true;
      const input = await read(...args);
      [isReadingInput, printedAtMs] = [false, clock.monotonicMs()];
      return input;
    };
  const remainingMs = (): number => (isReadingInput ? QUIET_MS : printedAtMs + QUIET_MS - clock.monotonicMs());

  async function describeWaits(): Promise<readonly string[]> {
    const deadline = clock.sleep(DESCRIBE_TIMEOUT_MS, stopped.signal).then(() => undefined);
    const texts = await Promise.all([...waits].map((describe) => Promise.race([describe(), deadline])));
    const known = texts.filter((text) => text !== undefined);
    return known.length > 0 ? known : [lastNode === undefined ? "working on local files" : `waiting for ${lastNode}`];
  }

  async function beat(): Promise<void> {
    while (!stopped.signal.aborted) {
      const texts = remainingMs() > 0 ? [] : await describeWaits();
      if (remainingMs() <= 0 && !stopped.signal.aborted) {
        const seconds = Math.round((clock.monotonicMs() - startedAtMs) / 1000);
        for (const text of texts)
          printWith(io.err)(`cctl: still running after ${seconds} s: ${escapeControlChars(text)}\n`);
      }
      await clock.sleep(Math.max(0, remainingMs()), stopped.signal);
    }
  }

  void beat();
  return {
    waits,
    stop: () => stopped.abort(),
    openConnection(options) {
      lastNode = options.label ?? formatNodeAddress(options.address);
      return openConnection(options);
    },
    io: {
      ...io,
      get columns() {
        return io.columns;
      },
      out: printWith(io.out),
      err: printWith(io.err),
      readStdin: pauseDuring(io.readStdin),
      ask: io.ask && pauseDuring(io.ask),
      askSecret: io.askSecret && pauseDuring(io.askSecret),
    },
  };
}
