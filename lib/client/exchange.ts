/** Sends one HTTP request over a verified socket, and reads the response. */
import { type ClientRequest, type IncomingMessage, request } from "node:http";
import type { TLSSocket } from "node:tls";
import { type AppError, appError, fail } from "../core/app-error.ts";
import { type ByteStream, type SizedStream, StreamError } from "../core/byte-stream.ts";
import { type Result, err, ok } from "../core/result.ts";
import { formatSize } from "../core/size.ts";

export interface NodeHttpRequest {
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | SizedStream;
  /** Receives each complete line of the response body as it arrives. The body is then not buffered. */
  readonly onLine?: (line: string) => void;
  /** Receives the body of a successful response as a stream with backpressure. The body is then not buffered. */
  readonly onStream?: (body: ByteStream) => void;
  /** The request fails if the node sends nothing for this long, before or during the response. */
  readonly idleTimeoutMs: number;
}

export interface NodeHttpResponse {
  readonly status: number;
  /** The response headers, with lower-case names. */
  readonly headers: ReadonlyMap<string, string>;
  readonly body: string;
}

/** A path that silently drops large packets lets a connection open, and then stalls it. */
export const STALLED_CONNECTION_HINT =
  "the node may be overloaded or restarting; if this lasts, check the MTU, because the network may drop large packets";

const maxHeadBytes = 64 * 1024;
const maxBodyBytes = 64 * 1024 * 1024;
/** The maximum line length in a stream. The journal truncates its messages well below this. */
const maxLineLength = 4 * 1024 * 1024;

export function runCall(
  socket: TLSSocket,
  { where, host }: { readonly where: string; readonly host: string },
  call: NodeHttpRequest,
  signal: AbortSignal | undefined,
): Promise<Result<NodeHttpResponse, AppError>> {
  const finished = Promise.withResolvers<Result<NodeHttpResponse, AppError>>();
  const give = (result: Result<NodeHttpResponse, AppError>): void => {
    clearTimeout(timer);
    signal?.removeEventListener("abort", interrupt);
    socket.destroy();
    finished.resolve(result);
  };
  const interrupt = (): void => give(fail("interrupted", "interrupted"));
  const idleMessage = `${where} timed out: no data received for ${Math.round(call.idleTimeoutMs / 1000)} s`;
  const timer = setTimeout(
    () => give(fail("unreachable", idleMessage, { hint: STALLED_CONNECTION_HINT })),
    call.idleTimeoutMs,
  );
  const closedWithoutResponse = connectionLost(where, "the connection closed without a response");
  signal?.addEventListener("abort", interrupt);
  if (signal?.aborted === true) interrupt();
  if (socket.destroyed) {
    give(closedWithoutResponse);
    return finished.promise;
  }

  const protocolError = (why: string) =>
    fail("protocol", `${where} does not appear to be a Corium node: its response ${why}`);
  const headersTooLarge = protocolError(`has headers larger than the limit of ${formatSize(maxHeadBytes)}`);
  let hasHead = false;
  let receivedBytes = 0;
  /**
   * Enforces the header size limit. It runs after the HTTP parser, whose own limit counts only header names and values.
   */
  const onBytes = (chunk: Buffer): void => {
    if (!socket.destroyed) timer.refresh();
    receivedBytes += chunk.length;
    if (!hasHead && receivedBytes > maxHeadBytes) give(headersTooLarge);
  };
  socket.on("error", (error) => give(err(describeFailure(error, where))));
  // Without a host or agent, the request can only use the verified socket, even if the environment sets a proxy.
  const sending = request({
    createConnection: () => socket,
    method: call.method,
    path: call.path,
    headers: requestHeaders(call, host),
    maxHeaderSize: maxHeadBytes,
  })
    .on("socket", () => socket.on("data", onBytes))
    .on("response", (response) => {
      hasHead = true;
      if (call.onStream === undefined || (response.statusCode ?? 0) >= 300) readResponse(response, where, call, give);
      else {
        response.on("error", () => undefined);
        call.onStream(streamResponseBody(response, socket, { where, give, finished: finished.promise }));
      }
    })
    .on("error", ({ code = "" }: NodeJS.ErrnoException) => {
      // HPE_ is the prefix of the HTTP parser's codes.
      if (code === "HPE_HEADER_OVERFLOW") give(headersTooLarge);
      else give(code.startsWith("HPE_") ? protocolError("is not HTTP") : closedWithoutResponse);
    });
  const { body = "" } = call;
  if (typeof body === "string" || body instanceof Uint8Array) sending.end(Buffer.from(body));
  else {
    // A node that refuses the body answers early and stops reading.
    const isWanted = (): boolean => !hasHead && !socket.destroyed;
    writeRequestBody(sending, socket, body.chunks, isWanted).catch((thrown: unknown) =>
      give(thrown instanceof StreamError ? err(thrown.error) : closedWithoutResponse),
    );
  }
  return finished.promise;
}

async function writeRequestBody(
  sending: ClientRequest,
  socket: TLSSocket,
  body: ByteStream,
  isWanted: () => boolean,
): Promise<void> {
  let onWritten = (): void => undefined;
  socket.once("close", () => onWritten());
  for await (const chunk of body) {
    if (!isWanted()) return;
    await new Promise<void>((resolve) => sending.write(chunk, (onWritten = () => resolve())));
  }
  sending.end();
}

interface CallEnd {
  readonly where: string;
  readonly give: (result: Result<NodeHttpResponse, AppError>) => void;
  readonly finished: Promise<Result<NodeHttpResponse, AppError>>;
}

/** Yields the response body. The request finishes when this stream ends or its reader stops. */
async function* streamResponseBody(
  response: IncomingMessage,
  socket: TLSSocket,
  { where, give, finished }: CallEnd,
): ByteStream {
  try {
    for await (const chunk of response) {
      // Pause explicitly, because Bun keeps reading a socket that was handed to node:http, and a slow reader would
      // cause the whole body to be buffered.
      socket.pause();
      yield chunk as Buffer;
      socket.resume();
    }
    if (response.complete) give(ok({ status: response.statusCode ?? 0, headers: responseHeaders(response), body: "" }));
  } catch {
    // The failure is reported below, unless the call has already ended for a better reason.
  } finally {
    give(connectionLost(where, "the response was interrupted"));
  }
  const ended = await finished;
  if (!ended.ok) throw new StreamError(ended.error);
}

const responseHeaders = ({ headers }: IncomingMessage): NodeHttpResponse["headers"] =>
  new Map(Object.entries(headers).map(([name, value]) => [name, String(value)]));

function readResponse(
  response: IncomingMessage,
  where: string,
  call: NodeHttpRequest,
  give: (result: Result<NodeHttpResponse, AppError>) => void,
): void {
  const status = response.statusCode ?? 0;
  const headers = responseHeaders(response);
  // An error response to a streaming request is an ordinary body, not a stream of lines.
  const onLine = status < 300 ? call.onLine : undefined;
  let text = "";
  let size = 0;
  const refuse = (message: string): void => {
    give(fail("protocol", message));
    response.destroy();
  };
  /**
   * Catches errors from the line handler, because an exception in a stream event would leave the command waiting
   * forever.
   */
  const emitLines = (lines: readonly string[]): void => {
    try {
      for (const line of lines) if (line !== "") onLine?.(line);
    } catch {
      refuse(`${where} sent a line that this client cannot parse; the node may run a much newer version`);
    }
  };
  response.setEncoding("utf8");
  response.on("data", (chunk: string) => {
    text += chunk;
    if (onLine === undefined) {
      size += Buffer.byteLength(chunk);
      if (size > maxBodyBytes) refuse(`${where} sent a response larger than 64 MiB`);
      return;
    }
    const lines = text.split("\n");
    text = lines.pop() ?? "";
    emitLines(lines);
    if (text.length > maxLineLength)
      refuse(`${where} sent a line longer than the limit of ${maxLineLength} characters`);
  });
  response.on("error", () => give(connectionLost(where, "the response was interrupted")));
  response.on("end", () => {
    emitLines([text]);
    give(ok({ status, headers, body: onLine === undefined ? text : "" }));
  });
}

const connectionLost = (where: string, why: string): Result<never, AppError> =>
  fail("unreachable", `${where} disconnected: ${why}`, {
    hint: "the node may be restarting, so try again; or it may trust a different CA: see 'cctl pki show'",
  });

/**
 * Builds the request headers. Values may come from flags, so they are sanitized: `request` throws on control characters
 * and on characters outside Latin-1.
 */
function requestHeaders(call: NodeHttpRequest, host: string): Record<string, string> {
  const { body = "" } = call;
  const sizeBytes = typeof body === "string" || body instanceof Uint8Array ? Buffer.byteLength(body) : body.sizeBytes;
  const headers = {
    Host: host,
    "User-Agent": "cctl",
    Accept: "application/json, application/x-ndjson",
    Connection: "close",
    ...(call.body === undefined && call.method === "GET" ? {} : { "Content-Type": "application/json" }),
    ...(call.method === "GET" ? {} : { "Content-Length": String(sizeBytes) }),
    ...call.headers,
  };
  const asBytes = (value: string): string => Buffer.from(value.replace(/\p{Cc}/gu, "")).toString("latin1");
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, asBytes(value)]));
}

/**
 * Converts a socket error to an AppError. TLS 1.3 refuses a client certificate only after the handshake, with an alert
 * in place of the response.
 */
export function describeFailure(error: Error & { code?: string }, where: string): AppError {
  const text = `${error.code ?? ""} ${error.message}`;
  if (/CERTIFICATE_REQUIRED|certificate required|ALERT|alert/i.test(text)) {
    return appError("not-authorised", `${where} does not accept this client certificate`, {
      hint: "check your certificate with 'cctl pki show'; it must be issued by the CA that the node was claimed with",
    });
  }
  const known: Readonly<Record<string, string>> = {
    ECONNREFUSED: "refused the connection",
    ENOTFOUND: "was not found in DNS",
    EAI_AGAIN: "cannot be resolved: temporary DNS failure",
    EHOSTUNREACH: "is unreachable: no route to host",
    ENETUNREACH: "is unreachable: this machine has no route to its network",
    ETIMEDOUT: "did not respond",
    ECONNRESET: "closed the connection",
  };
  const reason = known[error.code ?? ""] ?? `is unreachable (${error.code ?? error.message})`;
  return appError("unreachable", `${where} ${reason}`, {
    hint: "check that the node is powered on and that the address is correct",
  });
}
