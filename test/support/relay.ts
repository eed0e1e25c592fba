/** Relays connections, to reach a server from another network namespace or over a slow link. */
import { type ListenOptions, type NetConnectOpts, type Server, connect, createServer } from "node:net";
import { pipeline } from "node:stream/promises";

/**
 * `bytesPerSecond` limits what all clients send together. `inspect` gets each chunk from a client first: the chunk waits
 * for it, and the connection closes if it throws.
 */
export async function startRelay(
  from: ListenOptions,
  to: NetConnectOpts,
  bytesPerSecond = Infinity,
  inspect?: (chunk: Buffer) => Promise<void>,
): Promise<Server> {
  let freeAtMs = 0;
  async function* slowDown(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    for await (const chunk of chunks) {
      await inspect?.(chunk);
      freeAtMs = Math.max(freeAtMs, performance.now()) + (1000 * chunk.length) / bytesPerSecond;
      await Bun.sleep(Math.max(0, freeAtMs - performance.now()));
      yield chunk;
    }
  }
  const server = createServer((client) => {
    const upstream = connect(to);
    const close = (): void => {
      client.destroy();
      upstream.destroy();
    };
    pipeline(client, slowDown, upstream).catch(close);
    pipeline(upstream, client).catch(close);
  });
  await new Promise<void>((resolve) => server.listen(from, resolve));
  return server;
}
