/**
 * The one loop of all watches: look, tell what is new, remember what was told, sleep. The looks of one watch never
 * overlap, and a slow watch delays no other.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { NewEvent } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import { parseJson } from "../../lib/core/json.ts";
import { aborted } from "./aborted.ts";

/** `Reads`: the repositories that a watch needs beside the events. */
export interface WatchPorts<Reads extends keyof State = never> {
  readonly host: Host;
  readonly state: Pick<State, "events" | Reads>;
  /** The file of its memory, under /run. */
  readonly memoryPath: string;
  readonly say: (line: string) => void;
}

export function tell({ host, state }: Pick<WatchPorts, "host" | "state">, ...events: readonly NewEvent[]): void {
  const atMs = host.clock.nowMs();
  for (const event of events) state.events.add({ atMs, ...event });
}

/** What a watch saw and told in this boot, so that a restarted daemon does not tell it again. */
export interface Remembered<T> {
  value: T;
  /** A file that is missing or damaged counts as empty: everything is told once more. */
  load(): Promise<void>;
  /** Writes the value if it has changed. */
  save(): Promise<Result<void, AppError>>;
}

export function remembered<T>({ host, memoryPath }: Pick<WatchPorts, "host" | "memoryPath">, empty: T): Remembered<T> {
  let saved = JSON.stringify(empty);
  return {
    value: empty,
    async load() {
      const text = await host.files.readText(memoryPath);
      this.value = text.ok ? parseLike(empty, text.value) : empty;
      saved = JSON.stringify(this.value);
    },
    async save() {
      const text = JSON.stringify(this.value);
      if (text === saved) return ok(undefined);
      saved = text;
      return host.files.write(memoryPath, text, { mode: 0o600 });
    },
  };
}

function parseLike<T>(empty: T, text: string): T {
  const value = parseJson(text);
  const isLike = empty === undefined || Array.isArray(value) === Array.isArray(empty);
  return typeof value === "object" && value !== null && isLike ? (value as T) : empty;
}

interface Watch {
  readonly look: () => Promise<void>;
  /** Loaded before the first look, saved after each. */
  readonly memory?: Remembered<unknown>;
  /** The pause after a look; undefined: until it is woken. */
  readonly pollMs: number | (() => number) | undefined;
  /** A further pause, which waking does not shorten. */
  readonly settleMs?: number;
  /** The time from the boot to the first look. */
  readonly bootMs?: number;
  /** What is said when a look throws; the next one tries again. */
  readonly failure: string;
  /** A look may take long, and a daemon that stops does not wait for it. */
  readonly isSlow?: true;
}

export interface Watcher {
  /** One look with all that follows from it. */
  readonly round: () => Promise<void>;
  /** Ends the pause; during a look, the pause that follows. */
  readonly wake: () => void;
  /** One round after another, until the signal. */
  readonly watch: (signal: AbortSignal) => Promise<void>;
}

export function watcher(
  { host, say }: { readonly host: Pick<Host, "clock">; readonly say: WatchPorts["say"] },
  { look, memory, pollMs, settleMs, bootMs, failure, isSlow }: Watch,
): Watcher {
  let pause = new AbortController();
  const wake = (): void => pause.abort();

  async function round(): Promise<void> {
    await look();
    await memory?.save();
  }

  async function watch(signal: AbortSignal): Promise<void> {
    const complain = (thrown: unknown): void => {
      if (!(isSlow && signal.aborted)) say(`${failure}: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
    };
    let leaveLook: (() => void) | undefined;
    if (isSlow) signal.addEventListener("abort", () => leaveLook?.(), { once: true });
    signal.addEventListener("abort", wake, { once: true });
    await memory?.load();
    if (bootMs !== undefined) await host.clock.sleep(Math.max(0, bootMs - host.clock.monotonicMs()), signal);
    while (!signal.aborted) {
      pause = new AbortController();
      // A promise for each look: one that all looks raced against would hold on to every one of them.
      const left = new Promise<void>((resolve) => (leaveLook = resolve));
      await Promise.race([round().catch(complain), left]);
      if (pollMs === undefined) await aborted(pause.signal);
      else await host.clock.sleep(typeof pollMs === "number" ? pollMs : pollMs(), pause.signal);
      if (settleMs !== undefined) await host.clock.sleep(settleMs, signal);
    }
  }

  return { round, wake, watch };
}
