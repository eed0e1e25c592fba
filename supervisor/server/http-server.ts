/**
 * Connects node:http to a `RequestHandler` for both listeners, and enforces the limits in docs/reference/api.md. A body
 * is read only when the route asks for it, up to the route's limit.
 */
import type { IncomingMessage, ServerResponse } from "node:http";

import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import { decodeUserText } from "../../lib/core/text.ts";
import { rawHttpToFetchRequest } from "./request.ts";
import type { ApiCallerIdentity } from "./caller.ts";
import { startClientTimeout } from "./deadline.ts";
import { toFetchResponse } from "./response.ts";
import { type ErrorResponse, problem } from "./problem.ts";
import { sendResponse } from "./send.ts";

export type BodyReadError = "too-large" | "timeout" | "broken" | "not-utf8";

/** Receives one chunk of a request body, and returns false to stop reading. */
export type ChunkConsumer = (bytes: Uint8Array) => Promise<boolean>;

/** The caller, the connection and the body of a request. */
export interface RequestContext {
  readonly caller: ApiCallerIdentity;
  /**
   * Identifies the caller again, because the CA may have changed or the certificate may have been revoked or expired
   * since.
   */
  readonly recheck: (atMs?: number) => ApiCallerIdentity;
  readonly address: string;
  /** The node's address that the client connected to. It is absent on the local socket. */
  readonly calledAt?: string | undefined;
  /** The request satisfies `api.listen` and `api.allowFrom` without relying on one of their exceptions. */
  readonly isAddressAllowed?: true;
  /** The connection's sequence number. Later connections have higher numbers. */
  readonly connection: number;
  readonly readBody: (limitBytes: number) => Promise<Result<string, BodyReadError>>;
  /**
   * Streams a body of up to `limitBytes` to `consume`, and waits for it after each chunk. There is no overall timeout:
   * the read times out only if the sender pauses.
   */
  readonly readBytes: (limitBytes: number, consume: ChunkConsumer) => Promise<Result<void, BodyReadError>>;
  /** The signal is aborted when the client disconnects or the server stops. */
  readonly signal: () => AbortSignal;
}

export type RequestHandler = (request: Request, context: RequestContext) => Response | Promise<Response>;

/** The connection on which a request arrived. */
export interface ConnectionContext extends Pick<RequestContext, "address" | "calledAt" | "connection" | "recheck"> {
  readonly handle: RequestHandler;
  readonly limits: Readonly<Record<"bodyMs" | "slowReaderMs", number>>;
}

/** Without an abort reason, the runtime would create an exception with a stack trace for every request. */
const REQUEST_ENDED = new DOMException("the request has ended", "AbortError");

/** Serves one HTTP request. It never rejects: a failure ends only this request. */
export async function serveRequest(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  connection: ConnectionContext,
): Promise<void> {
  const { bodyMs, slowReaderMs } = connection.limits;
  let disconnect: AbortController | undefined;
  let isDisconnected = false;
  const onDisconnect = (): void => {
    isDisconnected = true;
    disconnect?.abort(REQUEST_ENDED);
  };
  outgoing.on("close", onDisconnect);
  outgoing.on("error", onDisconnect);
  incoming.on("error", onDisconnect);
  const signal = (): AbortSignal =>
    isDisconnected ? AbortSignal.abort(REQUEST_ENDED) : (disconnect ??= new AbortController()).signal;
  const request = rawHttpToFetchRequest(incoming.method ?? "GET", incoming.url ?? "/", incoming.rawHeaders);
  let isBodyRead = false;
  let response: Response;
  try {
    if (request === undefined) response = toFetchResponse(problem(400, "malformed request line or header"));
    else {
      response = await connection.handle(request, {
        caller: connection.recheck(),
        recheck: connection.recheck,
        address: connection.address,
        calledAt: connection.calledAt,
        connection: connection.connection,
        signal,
        readBody: (limit) => {
          isBodyRead = true;
          return readBody(incoming, limit, bodyMs);
        },
        readBytes: (limit, consume) => {
          isBodyRead = true;
          return readBytes(incoming, limit, bodyMs, consume);
        },
      });
    }
  } catch (thrown) {
    response = toFetchResponse(logExceptionAs500(thrown));
  }
  const hasBody =
    request === undefined ||
    request.headers.has("transfer-encoding") ||
    Number(request.headers.get("content-length")) > 0;
  // An unread body would be parsed as the next request, and draining it would cost the work that the refusal saved.
  const mustClose = hasBody && (!isBodyRead || !incoming.complete);
  try {
    await sendResponse(response, incoming, outgoing, { mustClose, signal, slowReaderMs });
  } catch (thrown) {
    logExceptionAs500(thrown);
    incoming.socket.destroy();
  }
}

/** Logs an exception to the journal and returns a 500 response that contains no details. */
export function logExceptionAs500(thrown: unknown): ErrorResponse {
  process.stderr.write(`${thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown)}\n`);
  return problem(500, "internal error; see the journal of corium-apid for details");
}

async function readBody(
  incoming: IncomingMessage,
  limitBytes: number,
  timeoutMs: number,
): Promise<Result<string, BodyReadError>> {
  if (Number(incoming.headers["content-length"] ?? 0) > limitBytes) return err("too-large");
  if (incoming.destroyed) return err("broken");
  const chunks: Buffer[] = [];
  let size = 0;
  return new Promise((resolve) => {
    const settle = (result: Result<string, BodyReadError>): void => {
      cancelTimeout();
      incoming.off("data", onData);
      resolve(result);
    };
    const cancelTimeout = startClientTimeout(timeoutMs, () => settle(err("timeout")));
    // The size is counted while reading, because a chunked body has no declared length.
    const onData = (chunk: Buffer): void => {
      size += chunk.length;
      if (size > limitBytes) settle(err("too-large"));
      else chunks.push(chunk);
    };
    incoming.on("data", onData);
    incoming.on("end", () => {
      const text = decodeUserText(Buffer.concat(chunks));
      settle(text.ok ? text : err("not-utf8"));
    });
    incoming.on("error", () => settle(err("broken")));
    incoming.on("close", () => settle(err("broken")));
  });
}

async function readBytes(
  incoming: IncomingMessage,
  limitBytes: number,
  pauseMs: number,
  consume: ChunkConsumer,
): Promise<Result<void, BodyReadError>> {
  if (Number(incoming.headers["content-length"] ?? 0) > limitBytes) return err("too-large");
  // Stopping early must not destroy the socket, because the error response still has to be sent.
  const chunks: AsyncIterator<Buffer> = incoming.iterator({ destroyOnReturn: false });
  for (let size = 0; ;) {
    const timeout = Promise.withResolvers<BodyReadError>();
    const cancelTimeout = startClientTimeout(pauseMs, () => timeout.resolve("timeout"));
    const next = await Promise.race([chunks.next().catch((): BodyReadError => "broken"), timeout.promise]);
    cancelTimeout();
    if (typeof next === "string") return err(next);
    if (next.done === true) return incoming.complete ? ok(undefined) : err("broken");
    size += next.value.length;
    if (size > limitBytes) return err("too-large");
    if (!(await consume(next.value))) return ok(undefined);
  }
}
