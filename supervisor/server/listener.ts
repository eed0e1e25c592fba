/**
 * The two doors: TLS 1.3 on a port and the Unix socket. Named exception of the architecture: it opens sockets.
 *
 * `Bun.serve` and `node:https` can't show a handler the client certificate, therefore node:tls with its sockets handed
 * to node:http. On such sockets none of node's deadlines fire, so that `guard` keeps all of them. Nothing that the
 * runtime says about the certificate is believed (`authorized` was wrong before): only its bytes are taken.
 */
import { chmodSync, readFileSync, rmSync, statSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { createServer as createTlsServer } from "node:tls";
import type { TLSSocket } from "node:tls";

import { last } from "../../lib/core/last.ts";
import { answerOddRequests } from "./odd-requests.ts";
import type { Credentials, Door } from "./caller.ts";
import type { Connections } from "./connections.ts";
import { countConnections } from "./connections.ts";
import { localCaller } from "./caller.ts";
import { deadline } from "./deadline.ts";
import type { Handle } from "./http-server.ts";
import { exchange } from "./http-server.ts";
import { problem } from "./problem.ts";
import { TLS_SETTINGS } from "./tls-settings.ts";

export interface Limits {
  readonly headMs: number;
  readonly bodyMs: number;
  readonly idleMs: number;
  readonly slowReaderMs: number;
  readonly connections: number;
  /** How many of the connections are kept free for those who showed a good certificate. */
  readonly keptForAuthenticated: number;
  readonly inFlightPerClient: number;
  readonly headBytes: number;
}

export const LIMITS: Limits = {
  headMs: 10_000,
  bodyMs: 30_000,
  idleMs: 120_000,
  slowReaderMs: 30_000,
  connections: 256,
  keptForAuthenticated: 16,
  inFlightPerClient: 32,
  headBytes: 16 * 1024,
};

export interface Listener {
  readonly port: number;
  connectionCount(): number;
  /** Stops accepting, ends every connection. */
  close(): Promise<void>;
}

export interface TlsOptions {
  readonly port: number;
  /** Default: every address, IPv4 and IPv6. */
  readonly address?: string;
  readonly certificate: string;
  readonly privateKey: string;
  readonly door: Door;
  readonly handle: Handle;
  readonly limits?: Partial<Limits>;
  readonly connections?: Connections;
}

interface Connection extends Credentials {
  readonly socket: Socket;
  readonly number: number;
  readonly calledAt: string;
  isAuthenticated: boolean;
  inFlight: number;
  /** By the guard's clock, the last sign of life that counts: opening, end of a response. */
  quietSince: number;
  /** bytesRead at that moment, and when more than that was first seen. */
  bytesAtQuiet: number;
  headSince: number | undefined;
}

const GUARD_INTERVAL_MS = 500;

const TOO_MANY = problem(
  429,
  "too many requests at once; wait for some of them to end",
  { reason: "too-many-requests" },
  { "retry-after": "1" },
);

/** A socket of both families shows an IPv4 address as an IPv6 one. */
const unmapped = (address = ""): string => address.replace(/^::ffff:/, "");

/** The same for a socket as it was accepted and for the one of TLS above it. */
const endsOf = ({ remoteAddress, remotePort, localAddress }: Socket): string =>
  [remoteAddress, remotePort, localAddress].join(" ");

/** Those of links that are up. */
export const ownAddresses = (): readonly string[] =>
  Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));

/** Two writes within a tick of the filesystem's clock leave the same time: a file this young is read anew. */
const SETTLED_MS = 1_000;
const lastRead = last<string>();

/** For a small file that each request is judged by: the way through another thread would cost more than the request. */
export function readNow(path: string): string | undefined {
  try {
    const stat = statSync(path, { throwIfNoEntry: false });
    if (stat === undefined) return "";
    const key = Date.now() - stat.ctimeMs > SETTLED_MS ? `${path} ${stat.ino} ${stat.ctimeMs}` : Number.NaN;
    return lastRead(key, () => readFileSync(path, "utf8"));
  } catch {
    return undefined;
  }
}

export function listenOnTls(options: TlsOptions): Promise<Listener> {
  const limits = { ...LIMITS, ...options.limits };
  const connections = new Map<Socket, Connection>();
  const numbers = options.connections ?? countConnections();
  numbers.listWith(() =>
    [...connections.values()].flatMap(({ number, socket, verdict }) =>
      verdict?.identity.ok === true ? { number, identity: verdict.identity.value, end: () => socket.destroy() } : [],
    ),
  );
  const inFlight = new Map<string, number>();
  const raw = new Set<Socket>();
  /** What calls off the deadline of a handshake, by `endsOf`. */
  const shaking = new Map<string, () => void>();
  /** The guard's clock, which stands still when the daemon does: see `deadline`. */
  let now = 0;
  /** The timer runs only while there are connections, so that it does not wake an idle daemon. */
  let guard: ReturnType<typeof setInterval> | undefined;

  const web = createServer({ maxHeaderSize: limits.headBytes }, (incoming, outgoing) => {
    const connection = connections.get(incoming.socket);
    // Can't be: every socket given to `web` was entered before. Nobody is served without a known connection.
    if (connection === undefined) {
      outgoing.destroy();
      return;
    }
    const client =
      connection.verdict?.identity.ok === true ? connection.verdict.identity.value.fingerprint : connection.address;
    const count = inFlight.get(client) ?? 0;
    inFlight.set(client, count + 1);
    connection.inFlight += 1;
    outgoing.on("close", () => {
      const left = (inFlight.get(client) ?? 1) - 1;
      if (left > 0) inFlight.set(client, left);
      else inFlight.delete(client);
      connection.inFlight -= 1;
      connection.quietSince = now;
      connection.bytesAtQuiet = connection.socket.bytesRead;
      connection.headSince = undefined;
    });
    void exchange(incoming, outgoing, {
      address: connection.address,
      calledAt: connection.calledAt,
      connection: connection.number,
      recheck: () => options.door(connection),
      limits,
      handle(asked, wire) {
        if (wire.caller.kind === "operator") connection.isAuthenticated = true;
        const isTooMany = count >= limits.inFlightPerClient && asked.path !== "/v1/health";
        return isTooMany ? TOO_MANY : options.handle(asked, wire);
      },
    });
  });
  answerOddRequests(web, limits.headBytes);
  // Like `allowHalfOpen` below: the end of the client's half is seen to there.
  Object.assign(web, { httpAllowHalfOpen: true });

  const server = createTlsServer(
    {
      cert: options.certificate,
      key: options.privateKey,
      ...TLS_SETTINGS,
      allowHalfOpen: true,
    },
    (socket) => {
      shaking.get(endsOf(socket))?.();
      socket.on("error", () => socket.destroy());
      // Who asks and ends his half at once, as a pipe into openssl does, still gets an answer that is at hand.
      socket.once("end", () => setImmediate(() => socket.end()));
      if (socket.isSessionReused()) {
        socket.destroy();
        return;
      }
      const connection = enter(socket);
      if (connection === undefined) return;
      connections.set(socket, connection);
      guard ??= setInterval(closeLateConnections, GUARD_INTERVAL_MS);
      socket.once("close", () => connections.delete(socket));
      web.emit("connection", socket);
    },
  );
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  server.on("connection", (socket: Socket) => {
    const ends = endsOf(socket);
    const callOff = deadline(limits.headMs, () => socket.destroy());
    raw.add(socket);
    shaking.set(ends, callOff);
    socket.once("close", () => {
      callOff();
      raw.delete(socket);
      if (shaking.get(ends) === callOff) shaking.delete(ends);
    });
    socket.on("error", () => socket.destroy());
  });

  function enter(socket: TLSSocket): Connection | undefined {
    const certificate = certificateOf(socket);
    const connection: Connection = {
      socket,
      number: numbers.open(),
      address: unmapped(socket.remoteAddress),
      calledAt: unmapped(socket.localAddress),
      ...(certificate === undefined ? {} : { certificate }),
      isAuthenticated: false,
      inFlight: 0,
      quietSince: now,
      bytesAtQuiet: socket.bytesRead,
      headSince: undefined,
    };
    connection.isAuthenticated = options.door(connection).kind === "operator";
    const room = connection.isAuthenticated ? limits.connections : limits.connections - limits.keptForAuthenticated;
    if (connections.size >= room && !makeRoom(connection.isAuthenticated)) {
      socket.destroy();
      return undefined;
    }
    return connection;
  }

  /** The unauthenticated connection that idles longest goes first. */
  function makeRoom(isAuthenticated: boolean): boolean {
    const idle = [...connections.values()]
      .filter((other) => other.inFlight === 0)
      .toSorted((a, b) => a.quietSince - b.quietSince);
    const victim = idle.find((other) => !other.isAuthenticated) ?? (isAuthenticated ? idle[0] : undefined);
    if (victim === undefined) return false;
    connections.delete(victim.socket);
    victim.socket.destroy();
    return true;
  }

  function closeLateConnections(): void {
    now += GUARD_INTERVAL_MS;
    for (const connection of connections.values()) {
      if (connection.inFlight > 0) continue;
      if (connection.headSince === undefined && connection.socket.bytesRead > connection.bytesAtQuiet)
        connection.headSince = now;
      const isHeadLate = connection.headSince !== undefined && now - connection.headSince > limits.headMs;
      if (isHeadLate || now - connection.quietSince > limits.idleMs) connection.socket.destroy();
    }
    if (connections.size > 0) return;
    clearInterval(guard);
    guard = undefined;
  }

  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ port: options.port, host: options.address ?? "::", ipv6Only: false, backlog: 128 }, () => {
      server.off("error", reject);
      resolve({
        port: (server.address() as AddressInfo).port,
        connectionCount: () => connections.size,
        close: () =>
          new Promise((closed) => {
            clearInterval(guard);
            server.close(() => closed());
            for (const { socket } of connections.values()) socket.destroy();
            for (const socket of raw) socket.destroy();
            setTimeout(closed, 500).unref();
          }),
      });
    });
  });
}

/** The bytes of the certificate that this very connection showed; undefined when it showed none. */
function certificateOf(socket: TLSSocket): Uint8Array | undefined {
  const { raw } = socket.getPeerCertificate(false) as { readonly raw?: Buffer };
  return raw === undefined || raw.length === 0 ? undefined : new Uint8Array(raw);
}

export interface SocketOptions {
  readonly path: string;
  readonly handle: Handle;
  readonly limits?: Partial<Limits>;
  readonly connections?: Connections;
}

/** The local door: the file's owner is root and its mode 0600 from its first moment on, that is the whole check. */
export function listenOnSocket(options: SocketOptions): Promise<Listener> {
  const limits = { ...LIMITS, ...options.limits };
  const connections = options.connections ?? countConnections();
  const numbers = new WeakMap<Socket, number>();
  const web = createServer((incoming, outgoing) => {
    const isConsole = incoming.headers["corium-client"] === "console";
    const recheck = () => localCaller(isConsole ? "console" : "local");
    const connection = numbers.get(incoming.socket) ?? 0;
    void exchange(incoming, outgoing, { address: "", connection, recheck, limits, handle: options.handle });
  });
  web.on("connection", (socket) => void numbers.set(socket, connections.open()));
  answerOddRequests(web, limits.headBytes);
  // Left over by a process that was killed; two daemons are kept apart by systemd.
  rmSync(options.path, { force: true });
  return new Promise((resolve, reject) => {
    const before = process.umask(0o177);
    const restore = (): void => void process.umask(before);
    web.once("error", (error) => {
      restore();
      reject(error);
    });
    web.listen(options.path, () => {
      restore();
      chmodSync(options.path, 0o600);
      resolve({
        port: 0,
        connectionCount: () => 0,
        close: () =>
          new Promise((closed) => {
            web.close(() => closed());
            web.closeAllConnections();
            setTimeout(closed, 500).unref();
          }),
      });
    });
  });
}
