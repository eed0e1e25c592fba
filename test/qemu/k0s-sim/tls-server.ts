/** An HTTPS server for the simulator that passes the client certificate's subject to its handler. */
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from "node:http";
import { type Certificate, createServer as createTlsServer, type TLSSocket } from "node:tls";
import type { PemCertKeyPair } from "./certificates.ts";

export interface SimHttpRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly bearer?: string;
  readonly body: string;
  readonly contentType: string;
  /** The local address that the client connected to. A node can have the virtual IP as well as its own address. */
  readonly localAddress: string;
  /** The subject of the client certificate, if the cluster's CA signed it. */
  readonly client?: { readonly commonName: string; readonly organization: string };
}

export interface SimHttpResponse {
  readonly status: number;
  readonly json?: unknown;
  readonly text?: string;
}

export interface SimTlsListener {
  stop(): void;
}

async function readBody(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of request) parts.push(part as Buffer);
  return Buffer.concat(parts).toString();
}

export async function startSimTlsServer(
  options: { readonly port: number; readonly host?: string; readonly pair: PemCertKeyPair; readonly ca: string },
  handle: (call: SimHttpRequest) => Promise<SimHttpResponse>,
): Promise<SimTlsListener> {
  /** Caches each connection's client subject, which is expensive to read. */
  const sockets = new Map<TLSSocket, Certificate | undefined>();
  async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? "/", "https://node");
    const socket = request.socket as TLSSocket;
    const subject = sockets.get(socket);
    const bearer = /^Bearer (.+)$/.exec(request.headers.authorization ?? "")?.[1];
    const reply = await handle({
      method: request.method ?? "GET",
      path: url.pathname,
      query: url.searchParams,
      body: await readBody(request),
      contentType: request.headers["content-type"] ?? "",
      localAddress: (socket.localAddress ?? "").replace("::ffff:", ""),
      ...(bearer === undefined ? {} : { bearer }),
      ...(subject === undefined ? {} : { client: { commonName: String(subject.CN), organization: String(subject.O) } }),
    });
    const isText = reply.text !== undefined;
    response.writeHead(reply.status, { "content-type": isText ? "text/plain; charset=utf-8" : "application/json" });
    response.end(reply.text ?? JSON.stringify(reply.json ?? {}));
  }
  const http = createHttpServer((request, response) => {
    serve(request, response).catch((error: unknown) => {
      response.writeHead(500, { "content-type": "application/json" });
      response.end(JSON.stringify({ kind: "Status", status: "Failure", code: 500, message: String(error) }));
    });
  });
  const tls = createTlsServer(
    { ...options.pair, ca: options.ca, requestCert: true, rejectUnauthorized: false, minVersion: "TLSv1.2" },
    (socket) => {
      // The chain must be verified first, because an untrusted certificate has a subject too.
      sockets.set(socket, socket.authorized ? socket.getPeerCertificate().subject : undefined);
      socket.on("close", () => sockets.delete(socket));
      socket.on("error", () => socket.destroy());
      http.emit("connection", socket);
    },
  );
  tls.on("tlsClientError", (_error, socket) => {
    socket.destroy();
  });
  const { promise, resolve, reject } = Promise.withResolvers<undefined>();
  tls.once("error", reject);
  tls.listen(options.port, options.host, () => {
    resolve(undefined);
  });
  await promise;
  return {
    stop: () => {
      tls.close();
      for (const socket of sockets.keys()) socket.destroy();
    },
  };
}
