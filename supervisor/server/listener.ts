/**
 * The API's two listeners: TLS 1.3 on a port, and the Unix socket. This file opens sockets itself, which
 * docs/architecture.md lists as an exception.
 *
 * The runtime's timeouts would also fire while the daemon is stalled, so this file enforces them all. Only the
 * certificate's bytes are taken from the runtime, because its `authorized` flag has been wrong.
 */
import { chmodSync, readFileSync, rmSync, statSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { networkInterfaces } from "node:os";
import type { TLSSocket } from "node:tls";

import { createLastValueCache } from "../../lib/core/memoize.ts";
import { handleMalformedRequests } from "./malformed-requests.ts";
import type { ConnectionCredentials, Authenticator } from "./caller.ts";
import type { ConnectionRegistry } from "./connections.ts";
import { createConnectionRegistry } from "./connections.ts";
import { localAdminIdentity } from "./caller.ts";
import { startClientTimeout } from "./deadline.ts";
import type { RequestHandler } from "./http-server.ts";
import { serveRequest } from "./http-server.ts";
import { getRequestPath } from "./request.ts";
import { toFetchResponse } from "./response.ts";
import { problem } from "./problem.ts";
import { TLS_SETTINGS } from "./tls-settings.ts";

export interface ListenerLimits {
  readonly headMs: number;
  readonly bodyMs: number;
  readonly idleMs: number;
  readonly slowReaderMs: number;
  readonly connections: number;
  /** This many connections are reserved for clients with a valid certificate. */
  readonly keptForAuthenticated: number;
  readonly inFlightPerClient: number;
  readonly headBytes: number;
}

export const DEFAULT_LISTENER_LIMITS: ListenerLimits = {
  headMs: 10_000,
  bodyMs: 30_000,
  idleMs: 120_000,
  slowReaderMs: 30_000,
  connections: 256,
  keptForAuthenticated: 16,
  inFlightPerClient: 32,
  headBytes: 16 * 1024,
};

export interface ApiListener {
  readonly port: number;
  connectionCount(): number;
  /** Stops accepting connections and closes the open ones. */
  close(): Promise<void>;
}

export interface TlsListenerOptions {
  readonly port: number;
  /** The default is all IPv4 and IPv6 addresses. */
  readonly address?: string;
  readonly certificate: string;
  readonly privateKey: string;
  readonly authenticate: Authenticator;
  readonly handle: RequestHandler;
  readonly limits?: Partial<ListenerLimits>;
  readonly connections?: ConnectionRegistry;
}

interface Connection extends ConnectionCredentials {
  readonly socket: Socket;
  readonly number: number;
  readonly calledAt: string;
  isAuthenticated: boolean;
  inFlight: number;
  /** When the connection was opened or its last response ended, by the listener's own clock. */
  quietSince: number;
  /** The socket's `bytesRead` at that time. `headSince` is when more bytes were first seen. */
  bytesAtQuiet: number;
  headSince: number | undefined;
}

const TIMEOUT_CHECK_INTERVAL_MS = 500;

/** Only `ListenerLimits` apply. The runtime would end an idle connection after 5 s, and an upload after 5 minutes. */
const NO_RUNTIME_TIMEOUTS = { keepAliveTimeout: 0, headersTimeout: 0, requestTimeout: 0 } as const;

const tooManyRequests = (limit: number) =>
  problem(
    429,
    `too many concurrent requests: the limit is ${limit} for each client; wait for some of them to finish`,
    { reason: "too-many-requests" },
    { "retry-after": "1" },
  );

/** A dual-stack socket reports an IPv4 address as an IPv4-mapped IPv6 address. */
const withoutIpv4Mapping = (address = ""): string => address.replace(/^::ffff:/, "");

/** The key is the same for a TCP socket and for the TLS socket on top of it. */
const connectionKey = ({ remoteAddress, remotePort, localAddress }: Socket): string =>
  [remoteAddress, remotePort, localAddress].join(" ");

/** Returns the addresses of the interfaces that are up. */
export const listOwnAddresses = (): readonly string[] =>
  Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));

/**
 * Two writes within one tick of the filesystem's clock get the same ctime, so a file younger than this is not cached.
 */
const SETTLED_MS = 1_000;
const lastRead = createLastValueCache<string>();

/** Reads a small file that every request checks. An asynchronous read would cost more than the request itself. */
export function readSmallFileSync(path: string): string | undefined {
  try {
    const stat = statSync(path, { throwIfNoEntry: false });
    if (stat === undefined) return "";
    const key = Date.now() - stat.ctimeMs > SETTLED_MS ? `${path} ${stat.ino} ${stat.ctimeMs}` : Number.NaN;
    return lastRead(key, () => readFileSync(path, "utf8"));
  } catch {
    return undefined;
  }
}

export function listenOnTls(options: TlsListenerOptions): Promise<ApiListener> {
  const limits = { ...DEFAULT_LISTENER_LIMITS, ...options.limits };
  const connections = new Map<Socket, Connection>();
  const numbers = options.connections ?? createConnectionRegistry();
  numbers.listWith(() =>
    [...connections.values()].flatMap(({ number, socket, verdict }) =>
      verdict?.identity.ok === true ? { number, identity: verdict.identity.value, end: () => socket.destroy() } : [],
    ),
  );
  const inFlight = new Map<string, number>();
  const raw = new Set<Socket>();
  /** Maps a connection's key to the function that cancels its handshake timeout. */
  const handshakes = new Map<string, () => void>();
  /** The listener's own clock, which pauses while the daemon is stalled. `startClientTimeout` explains why. */
  let now = 0;
  /** The timer runs only while there are connections, so that it does not wake an idle daemon. */
  let timeoutTimer: ReturnType<typeof setInterval> | undefined;

  const tls = { cert: options.certificate, key: options.privateKey, ...TLS_SETTINGS, allowHalfOpen: true };
  const server = createHttpsServer(
    { ...tls, ...NO_RUNTIME_TIMEOUTS, maxHeaderSize: limits.headBytes },
    (incoming, outgoing) => {
      const connection = connections.get(incoming.socket);
      // The `secureConnection` handler adds each admitted socket to `connections`. Any other socket must not be served.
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
      void serveRequest(incoming, outgoing, {
        address: connection.address,
        calledAt: connection.calledAt,
        connection: connection.number,
        recheck: (atMs) => options.authenticate(connection, atMs),
        limits,
        handle(request, context) {
          if (context.caller.kind === "operator") connection.isAuthenticated = true;
          const isTooMany = count >= limits.inFlightPerClient && getRequestPath(request) !== "/v1/health";
          return isTooMany
            ? toFetchResponse(tooManyRequests(limits.inFlightPerClient))
            : options.handle(request, context);
        },
      });
    },
  );
  handleMalformedRequests(server, limits.headBytes);
  // Like `allowHalfOpen` above, this leaves a half-closed connection to the `end` handler below.
  Object.assign(server, { httpAllowHalfOpen: true });

  server.prependListener("secureConnection", (socket) => {
    handshakes.get(connectionKey(socket))?.();
    socket.on("error", () => socket.destroy());
    // A client that half-closes right after its request, as a pipe into openssl does, still gets a response that is
    // ready.
    socket.once("end", () => setImmediate(() => socket.end()));
    if (socket.isSessionReused()) {
      socket.destroy();
      return;
    }
    const connection = admit(socket);
    if (connection === undefined) return;
    connections.set(socket, connection);
    timeoutTimer ??= setInterval(closeLateConnections, TIMEOUT_CHECK_INTERVAL_MS);
    socket.once("close", () => connections.delete(socket));
  });
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  server.on("connection", (socket: Socket) => {
    const key = connectionKey(socket);
    const cancelTimeout = startClientTimeout(limits.headMs, () => socket.destroy());
    raw.add(socket);
    handshakes.set(key, cancelTimeout);
    socket.once("close", () => {
      cancelTimeout();
      raw.delete(socket);
      if (handshakes.get(key) === cancelTimeout) handshakes.delete(key);
    });
    socket.on("error", () => socket.destroy());
  });

  function admit(socket: TLSSocket): Connection | undefined {
    const certificate = readPeerCertificate(socket);
    const connection: Connection = {
      socket,
      number: numbers.open(),
      address: withoutIpv4Mapping(socket.remoteAddress),
      calledAt: withoutIpv4Mapping(socket.localAddress),
      ...(certificate === undefined ? {} : { certificate }),
      isAuthenticated: false,
      inFlight: 0,
      quietSince: now,
      bytesAtQuiet: socket.bytesRead,
      headSince: undefined,
    };
    connection.isAuthenticated = options.authenticate(connection).kind === "operator";
    const capacity = connection.isAuthenticated ? limits.connections : limits.connections - limits.keptForAuthenticated;
    if (connections.size >= capacity && !evictIdleConnection(connection.isAuthenticated)) {
      socket.destroy();
      return undefined;
    }
    return connection;
  }

  /** Closes the unauthenticated connection that has been idle longest, if there is one. */
  function evictIdleConnection(isAuthenticated: boolean): boolean {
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
    now += TIMEOUT_CHECK_INTERVAL_MS;
    for (const connection of connections.values()) {
      if (connection.inFlight > 0) continue;
      if (connection.headSince === undefined && connection.socket.bytesRead > connection.bytesAtQuiet)
        connection.headSince = now;
      const isHeadLate = connection.headSince !== undefined && now - connection.headSince > limits.headMs;
      if (isHeadLate || now - connection.quietSince > limits.idleMs) connection.socket.destroy();
    }
    if (connections.size > 0) return;
    clearInterval(timeoutTimer);
    timeoutTimer = undefined;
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
            clearInterval(timeoutTimer);
            server.close(() => closed());
            for (const { socket } of connections.values()) socket.destroy();
            for (const socket of raw) socket.destroy();
            setTimeout(closed, 500).unref();
          }),
      });
    });
  });
}

/** Returns the certificate that the client presented on this connection, or undefined if it presented none. */
function readPeerCertificate(socket: TLSSocket): Uint8Array | undefined {
  const { raw } = socket.getPeerCertificate(false) as { readonly raw?: Buffer };
  return raw === undefined || raw.length === 0 ? undefined : new Uint8Array(raw);
}

export interface SocketListenerOptions {
  readonly path: string;
  readonly handle: RequestHandler;
  readonly limits?: Partial<ListenerLimits>;
  readonly connections?: ConnectionRegistry;
}

/**
 * Listens on the local socket. The only access control is the file itself, which is created owned by root with mode
 * 0600.
 */
export function listenOnSocket(options: SocketListenerOptions): Promise<ApiListener> {
  const limits = { ...DEFAULT_LISTENER_LIMITS, ...options.limits };
  const connections = options.connections ?? createConnectionRegistry();
  const numbers = new WeakMap<Socket, number>();
  const httpServer = createServer((incoming, outgoing) => {
    const isConsole = incoming.headers["corium-client"] === "console";
    const recheck = () => localAdminIdentity(isConsole ? "console" : "local");
    const connection = numbers.get(incoming.socket) ?? 0;
    void serveRequest(incoming, outgoing, { address: "", connection, recheck, limits, handle: options.handle });
  });
  httpServer.on("connection", (socket) => void numbers.set(socket, connections.open()));
  handleMalformedRequests(httpServer, limits.headBytes);
  // A killed daemon may have left the socket behind. systemd ensures that only one daemon runs.
  rmSync(options.path, { force: true });
  return new Promise((resolve, reject) => {
    const before = process.umask(0o177);
    const restore = (): void => void process.umask(before);
    httpServer.once("error", (error) => {
      restore();
      reject(error);
    });
    httpServer.listen(options.path, () => {
      restore();
      chmodSync(options.path, 0o600);
      resolve({
        port: 0,
        connectionCount: () => 0,
        close: () =>
          new Promise((closed) => {
            httpServer.close(() => closed());
            httpServer.closeAllConnections();
            setTimeout(closed, 500).unref();
          }),
      });
    });
  });
}
