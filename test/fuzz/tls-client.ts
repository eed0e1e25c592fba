/** A minimal HTTPS client that gives the caller full control over TLS. */
import { connect } from "node:tls";

import type { CertificateAndKey } from "../../lib/pki/model.ts";

export interface RawTlsResponse {
  readonly status: number;
  readonly body: string;
}

export interface RawTlsClientOptions {
  readonly port: number;
  readonly credentials?: CertificateAndKey;
  /** A TLS session to resume. */
  readonly session?: Buffer;
  readonly onSession?: (session: Buffer) => void;
  /** Runs after each response, before the next request is sent. */
  readonly onAnswer?: (response: RawTlsResponse) => void;
}

/** Sends the requests one after another over a single connection, and rejects if the connection breaks. */
export function sendRawTlsRequests(
  options: RawTlsClientOptions,
  requests: readonly string[],
): Promise<readonly RawTlsResponse[]> {
  const { credentials } = options;
  return new Promise((resolve, reject) => {
    const responses: RawTlsResponse[] = [];
    let received = "";
    const socket = connect({
      host: "127.0.0.1",
      port: options.port,
      rejectUnauthorized: false,
      ...(credentials === undefined ? {} : { cert: credentials.certificate, key: credentials.privateKey }),
      ...(options.session === undefined ? {} : { session: options.session }),
    });
    const sendNext = (): void => {
      const next = requests[responses.length];
      if (next === undefined) {
        socket.destroy();
        resolve(responses);
      } else socket.write(`${next} HTTP/1.1\r\nhost: node\r\ncontent-length: 0\r\n\r\n`);
    };
    socket.setTimeout(20_000, () => socket.destroy(new Error("timed out")));
    socket.on("secureConnect", sendNext);
    socket.on("session", (session) => options.onSession?.(session));
    const startedMs = performance.now();
    const failWith = (why: string): void => {
      const when = `${Math.round(performance.now() - startedMs)} ms and ${responses.length} answers`;
      reject(new Error(`${why} after ${when} of: ${requests.join(", ")}`));
    };
    socket.on("error", ({ message }: Error) => failWith(message));
    socket.on("close", () => failWith("closed early"));
    socket.on("data", (chunk) => {
      received += chunk.toString("latin1");
      const end = received.indexOf("\r\n\r\n");
      const length = Number(/\r\ncontent-length: (\d+)/i.exec(received)?.[1] ?? 0);
      if (end < 0 || received.length < end + 4 + length) return;
      const status = Number(received.slice(9, 12));
      const response = { status, body: received.slice(end + 4, end + 4 + length) };
      responses.push(response);
      options.onAnswer?.(response);
      received = received.slice(end + 4 + length);
      sendNext();
    });
  });
}
