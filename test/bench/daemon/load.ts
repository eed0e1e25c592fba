/** The load: each connection asks again as soon as it has its answer. On the runtime's bare sockets, to cost less than a server. */
import type { KeyPair } from "../../../pki/model.ts";

export interface Target {
  readonly port: number;
  readonly path: string;
  readonly as: KeyPair;
}

export interface Load {
  readonly elapsedMs: number;
  /** One for each answer. */
  readonly waitsMs: readonly number[];
}

/** Until `isOver`, which is told how many were asked for. Rejects on any answer but 200. Handshakes are not timed. */
export async function load(
  { port, path, as }: Target,
  connections: number,
  isOver: (asked: number, elapsedMs: number) => boolean,
): Promise<Load> {
  const request = Buffer.from(`GET ${path} HTTP/1.1\r\nhost: node\r\n\r\n`);
  const waitsMs: number[] = [];
  const done = Promise.withResolvers<void>();
  let [asked, busy, beganMs] = [0, connections, 0];
  type Client = Bun.Socket<{ askedMs: number; leftBytes: number }>;
  const ask = (socket: Client): void => {
    socket.data.askedMs = performance.now();
    if (!isOver(asked, socket.data.askedMs - beganMs)) {
      asked += 1;
      socket.write(request);
    } else if ((busy -= 1) === 0) done.resolve();
  };
  const read = (socket: Client, chunk: Buffer): void => {
    if (socket.data.leftBytes === 0) {
      const head = chunk.toString("latin1", 0, chunk.indexOf("\r\n\r\n") + 4);
      const length = /^HTTP\/1\.1 200 .*?\r\ncontent-length: (\d+)/is.exec(head)?.[1];
      if (length === undefined) return done.reject(new Error(`${path}: ${chunk.toString().slice(0, 500)}`));
      socket.data.leftBytes = head.length + Number(length);
    }
    if ((socket.data.leftBytes -= chunk.length) > 0) return;
    waitsMs.push(performance.now() - socket.data.askedMs);
    ask(socket);
  };
  const open = (): Promise<Client> =>
    new Promise((resolve, reject) => {
      Bun.connect({
        hostname: "127.0.0.1",
        port,
        tls: { cert: as.certificate, key: as.privateKey, rejectUnauthorized: false },
        data: { askedMs: 0, leftBytes: 0 },
        socket: {
          handshake: (socket) => resolve(socket),
          data: read,
          close: () => done.reject(new Error(`${path}: the server closed a connection`)),
        },
      }).catch(reject);
    });
  const sockets: Client[] = [];
  while (sockets.length < connections) sockets.push(await open());
  // The server's half of the last handshakes.
  await Bun.sleep(100);
  beganMs = performance.now();
  for (const socket of sockets) ask(socket);
  await done.promise;
  const elapsedMs = performance.now() - beganMs;
  for (const socket of sockets) socket.end();
  return { elapsedMs, waitsMs };
}
