/** Writes a response to node:http. */
import type { IncomingMessage, ServerResponse } from "node:http";

import { version } from "../../lib/core/version.ts";
import { startClientTimeout } from "./deadline.ts";

export interface SendResponseOptions {
  /** The connection is closed after this response. */
  readonly mustClose: boolean;
  readonly signal: () => AbortSignal;
  /** A client that reads nothing for this long is disconnected. */
  readonly slowReaderMs: number;
}

const WRITE_BYTES = 64 * 1024;
const LINGER_MS = 500;

export async function sendResponse(
  response: Response,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { mustClose, signal, slowReaderMs }: SendResponseOptions,
): Promise<void> {
  // Requests that are refused before routing get the version header too.
  const headers: Record<string, string> = { "corium-version": version, ...Object.fromEntries(response.headers) };
  if (mustClose) headers["connection"] = "close";
  const isUploading = mustClose && incoming.method === "PUT";
  if (incoming.method === "HEAD" || response.status === 304) outgoing.writeHead(response.status, headers).end();
  else if (!isUploading && Number(headers["content-length"]) <= WRITE_BYTES) {
    const body = await response.bytes();
    // Without corking, the head and the body would be sent as two packets.
    incoming.socket.cork();
    outgoing.writeHead(response.status, headers).end(body);
    incoming.socket.uncork();
  } else {
    const body = response.body ?? new Blob().stream();
    outgoing.writeHead(response.status, headers);
    await writeStream(isUploading ? delayEndOfBody(body, incoming) : body, outgoing, signal(), slowReaderMs);
  }
  if (mustClose) setTimeout(() => incoming.socket.destroy(), LINGER_MS).unref();
}

/**
 * The end of the body closes the connection. A client that is still uploading would see the reset before it reads the
 * response.
 */
function delayEndOfBody(body: ReadableStream<Uint8Array>, { socket }: IncomingMessage): ReadableStream<Uint8Array> {
  socket.pause();
  return body.pipeThrough(
    new TransformStream({ flush: () => new Promise<void>((resolve) => setTimeout(resolve, LINGER_MS)) }),
  );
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
      // The slow-reader timeout applies to each write, so writes are kept small.
      for (let at = 0; at < chunk.value.length && !disconnected.aborted; at += WRITE_BYTES) {
        const bytes = chunk.value.subarray(at, at + WRITE_BYTES);
        if (outgoing.write(bytes) || (await waitForDrain(outgoing, disconnected, slowReaderMs))) continue;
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
