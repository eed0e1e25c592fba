import type { Host } from "../core/ports.ts";

/**
 * Returns a host whose waits throw the signal's reason once it is aborted. The work then ends without a result, as it
 * would after a power loss, so no caller can mistake the stop for a timeout. Use it only for work that is resumed, and
 * catch the exception with `runUntilStopped`.
 */
export function withStoppableWaits(host: Host, stop: AbortSignal): Host {
  return {
    ...host,
    clock: {
      ...host.clock,
      async sleep(ms, signal) {
        // A caller that passes the stop signal itself handles the stop.
        if (signal === stop) return host.clock.sleep(ms, stop);
        await host.clock.sleep(ms, signal === undefined ? stop : AbortSignal.any([signal, stop]));
        stop.throwIfAborted();
      },
    },
    files: {
      ...host.files,
      // Checking or decompressing an image bundle takes minutes, and starts no program that systemd could end.
      async *readChunks(path, range) {
        for await (const chunk of host.files.readChunks(path, range)) {
          stop.throwIfAborted();
          yield chunk;
        }
      },
    },
    async http(request) {
      stop.throwIfAborted();
      const stopped = Promise.withResolvers<never>();
      const onStop = (): void => stopped.reject(stop.reason);
      stop.addEventListener("abort", onStop);
      return Promise.race([host.http(request), stopped.promise]).finally(() =>
        stop.removeEventListener("abort", onStop),
      );
    },
    async exec(request) {
      const result = await host.exec(request);
      // systemd sends SIGTERM to every process of the unit, so this failure says nothing about the machine.
      if (result.signal === "SIGTERM") stop.throwIfAborted();
      return result;
    },
  };
}

/** Returns the result of the work, or undefined if a host from `withStoppableWaits` ended it. */
export async function runUntilStopped<T>(stop: AbortSignal, work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await work();
  } catch (thrown) {
    if (stop.aborted && thrown === stop.reason) return undefined;
    throw thrown;
  }
}
