/** A client for QEMU's control socket (QMP), used for block counters, unplugging disks and links, and power control. */
import type { Socket } from "node:net";

export interface QmpEvent {
  readonly event: string;
  readonly data: Readonly<Record<string, unknown>>;
}

export interface QmpClient {
  execute(command: string, args?: Readonly<Record<string, unknown>>, timeoutMs?: number): Promise<unknown>;
  /**
   * Runs a human monitor command that QMP lacks, such as `savevm` or `loadvm`. Throws if the monitor reports an error.
   */
  monitor(line: string, timeoutMs?: number): Promise<string>;
  waitEvent(matches: (event: QmpEvent) => boolean, timeoutMs: number): Promise<QmpEvent>;
  /** Calls the listener for every event from now on. */
  onEvent(listener: (event: QmpEvent) => void): void;
  events(): readonly QmpEvent[];
  isClosed(): boolean;
  close(): void;
}

interface QmpMessage {
  readonly id?: number;
  readonly return?: unknown;
  readonly error?: { readonly class: string; readonly desc: string };
  readonly event?: string;
  readonly data?: Readonly<Record<string, unknown>>;
}

export async function openQmp(socket: Socket): Promise<QmpClient> {
  const pending = new Map<
    number,
    { readonly resolve: (value: unknown) => void; readonly reject: (e: Error) => void }
  >();
  const watchers = new Set<(event: QmpEvent) => void>();
  const seen: QmpEvent[] = [];
  let buffered = "";
  let lastId = 0;
  let isClosed = false;

  socket.setEncoding("utf8");
  socket.on("data", (chunk: string) => {
    buffered += chunk;
    for (let at = buffered.indexOf("\n"); at >= 0; at = buffered.indexOf("\n")) {
      const line = buffered.slice(0, at).trim();
      buffered = buffered.slice(at + 1);
      if (line !== "") receive(JSON.parse(line) as QmpMessage);
    }
  });
  const end = (): void => {
    isClosed = true;
    for (const { reject } of pending.values()) reject(new Error("qemu closed its control socket"));
    pending.clear();
  };
  socket.on("close", end);
  socket.on("error", end);

  function receive(message: QmpMessage): void {
    if (message.event !== undefined) {
      const event = { event: message.event, data: message.data ?? {} };
      seen.push(event);
      for (const watcher of watchers) watcher(event);
      return;
    }
    const waiting = message.id === undefined ? undefined : pending.get(message.id);
    if (waiting === undefined || message.id === undefined) return;
    pending.delete(message.id);
    if (message.error === undefined) waiting.resolve(message.return);
    else waiting.reject(new Error(`qemu: ${message.error.class}: ${message.error.desc}`));
  }

  const execute: QmpClient["execute"] = (command, args, timeoutMs = 30_000) => {
    if (isClosed) return Promise.reject(new Error(`cannot send ${command}: QEMU has exited`));
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const id = ++lastId;
    const timer = setTimeout(() => {
      pending.delete(id);
      reject(new Error(`QEMU did not respond to ${command} within ${timeoutMs / 1000} s`));
    }, timeoutMs);
    pending.set(id, {
      resolve: (value) => {
        clearTimeout(timer);
        resolve(value);
      },
      reject: (error) => {
        clearTimeout(timer);
        reject(error);
      },
    });
    socket.write(`${JSON.stringify({ execute: command, ...(args === undefined ? {} : { arguments: args }), id })}\n`);
    return promise;
  };

  await execute("qmp_capabilities");
  return {
    execute,
    onEvent: (listener) => void watchers.add(listener),
    events: () => seen,
    isClosed: () => isClosed,
    monitor: async (line, timeoutMs = 120_000) => {
      const text = String(await execute("human-monitor-command", { "command-line": line }, timeoutMs)).trim();
      if (/^error/i.test(text)) throw new Error(`qemu monitor: ${line}: ${text}`);
      return text;
    },
    waitEvent: (matches, timeoutMs) => {
      const { promise, resolve, reject } = Promise.withResolvers<QmpEvent>();
      const watcher = (event: QmpEvent): void => {
        if (!matches(event)) return;
        watchers.delete(watcher);
        clearTimeout(timer);
        resolve(event);
      };
      const timer = setTimeout(() => {
        watchers.delete(watcher);
        reject(new Error(`qemu did not report the event within ${timeoutMs / 1000} s`));
      }, timeoutMs);
      watchers.add(watcher);
      return promise;
    },
    close: () => {
      socket.destroy();
    },
  };
}
