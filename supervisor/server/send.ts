/** Writes a response to node:http. */
import type { IncomingMessage, ServerResponse } from "node:http";

import { version } from "../../lib/core/version.ts";
import { startClientTimeout } from "./deadline.ts";
import type { HttpResponse } from "./response.ts";
import { streamInChunks } from "./problem.ts";

export interface SendResponseOptions {
  /** The connection is closed after this response. */
  readonly mustClose: boolean;
  readonly signal: () => AbortSignal;
  /** A client that reads nothing for this long is disconnected. */
  readonly slowReaderMs: number;
}

/** A longer body is streamed, so that the slow-reader timeout applies to it. */
const MAX_SINGLE_WRITE_BYTES = 64 * 1024;
const LINGER_MS = 500;

export async function sendResponse(
  response: HttpResponse,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { mustClose, signal, slowReaderMs }: SendResponseOptions,
): Promise<void> {
  // Requests that are refused before routing get the version header too.
  const headers: Record<string, string> = { "corium-version": version, ...response.headers };
  if (mustClose) headers["connection"] = "close";
  const body = mustClose && incoming.method === "PUT" ? delayEndOfBody(response, incoming) : response.body;
  if (incoming.method === "HEAD") {
    outgoing.writeHead(response.status, headers).end();
    if (typeof body !== "string") await body.cancel();
  } else if (typeof body === "string" && body.length <= MAX_SINGLE_WRITE_BYTES) {
    // Without corking, the head and the body would be sent as two packets.
    incoming.socket.cork();
    outgoing.writeHead(response.status, headers).end(body);
    incoming.socket.uncork();
  } else await writeStream(toStream(body), outgoing.writeHead(response.status, headers), signal(), slowReaderMs);
  if (mustClose) setTimeout(() => incoming.socket.destroy(), LINGER_MS).unref();
}

const toStream = (body: HttpResponse["body"]): ReadableStream<Uint8Array> =>
  typeof body === "string" ? streamInChunks(Buffer.from(body)) : body;

/**
 * The end of the body closes the connection. A client that is still uploading would see the reset before it reads the
 * response.
 */
function delayEndOfBody({ body }: HttpResponse, { socket }: IncomingMessage): ReadableStream<Uint8Array> {
  socket.pause();
  const delay = new TransformStream<Uint8Array, Uint8Array>({
    flush: () => new Promise<void>((resolve) => setTimeout(resolve, LINGER_MS)),
  });
  return toStream(body).pipeThrough(delay);
}

async function writeStream(
  body: ReadableStream<Uint8Array>,
  outgoing: ServerResponse,
  disconnected: AbortSignal,
  slowReaderMs: number,
): Promise<void> {
  // The headers are sent now, because a stream may stay silent for a long time.
  outgoing.flushHeaders();
  const reader = body.getReader();
  const stop = (): void => void reader.cancel().catch(() => {});
  disconnected.addEventListener("abort", stop, { once: true });
  try {
    for (let chunk = await reader.read(); !chunk.done && !disconnected.aborted; chunk = await reader.read()) {
      if (!outgoing.write(chunk.value) && !(await waitForDrain(outgoing, disconnected, slowReaderMs))) {
        outgoing.destroy();
        stop();
        return;
      }
    }
  } catch {
    // The status has already been sent, so closing the connection is the only way to signal the failure.
    outgoing.destroy();
    return;
  } finally {
    disconnected.removeEventListener("abort", stop);
    // If the client disconnected before this began, the event never fires, and the stream may hold a file open.
    if (disconnected.aborted) stop();
  }
  outgoing.end();
}

function waitForDrain(outgoing: ServerResponse, disconnected: AbortSignal, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const settle = (isDrained: boolean) => (): void => {
      cancelTimeout();
      outgoing.off("drain", onDrain);
      disconnected.removeEventListener("abort", onDisconnect);
      resolve(isDrained);
    };
    const onDrain = settle(true);
    const onDisconnect = settle(false);
    const cancelTimeout = startClientTimeout(timeoutMs, settle(false));
    outgoing.once("drain", onDrain);
    disconnected.addEventListener("abort", onDisconnect, { once: true });
  });
}
