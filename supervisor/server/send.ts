/** Writes an answer to node:http. */
import type { IncomingMessage, ServerResponse } from "node:http";

import { version } from "../../lib/core/version.ts";
import { deadline } from "./deadline.ts";
import type { Outgoing } from "./outgoing.ts";
import { inPieces } from "./problem.ts";

export interface Sending {
  /** The connection ends with this answer. */
  readonly mustClose: boolean;
  readonly signal: () => AbortSignal;
  /** A client that takes nothing of an answer for this long is cut. */
  readonly slowReaderMs: number;
}

/** A longer answer goes the way of streams, on which a slow reader is cut. */
const AT_ONCE = 64 * 1024;
const LINGER_MS = 500;

export async function send(
  answer: Outgoing,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { mustClose, signal, slowReaderMs }: Sending,
): Promise<void> {
  // Also on what is refused before it reaches the routes.
  const headers: Record<string, string> = { "corium-version": version, ...answer.headers };
  if (mustClose) headers["connection"] = "close";
  const body = mustClose && incoming.method === "PUT" ? lingering(answer, incoming) : answer.body;
  if (incoming.method === "HEAD") {
    outgoing.writeHead(answer.status, headers).end();
    if (typeof body !== "string") await body.cancel();
  } else if (typeof body === "string" && body.length <= AT_ONCE) {
    // Or head and body would be a packet each.
    incoming.socket.cork();
    outgoing.writeHead(answer.status, headers).end(body);
    incoming.socket.uncork();
  } else await stream(streamOf(body), outgoing.writeHead(answer.status, headers), signal(), slowReaderMs);
  if (mustClose) setTimeout(() => incoming.socket.destroy(), LINGER_MS).unref();
}

const streamOf = (body: Outgoing["body"]): ReadableStream<Uint8Array> =>
  typeof body === "string" ? inPieces(Buffer.from(body)) : body;

/** Its end closes the connection, and a sender that is still writing would meet that before it has read the answer. */
function lingering({ body }: Outgoing, { socket }: IncomingMessage): ReadableStream<Uint8Array> {
  socket.pause();
  const late = new TransformStream<Uint8Array, Uint8Array>({
    flush: () => new Promise<void>((resolve) => setTimeout(resolve, LINGER_MS)),
  });
  return streamOf(body).pipeThrough(late);
}

async function stream(
  body: ReadableStream<Uint8Array>,
  outgoing: ServerResponse,
  gone: AbortSignal,
  slowReaderMs: number,
): Promise<void> {
  // A stream may have nothing to say for long.
  outgoing.flushHeaders();
  const reader = body.getReader();
  const stop = (): void => void reader.cancel().catch(() => {});
  gone.addEventListener("abort", stop, { once: true });
  try {
    for (let chunk = await reader.read(); !chunk.done && !gone.aborted; chunk = await reader.read()) {
      if (!outgoing.write(chunk.value) && !(await drained(outgoing, gone, slowReaderMs))) {
        outgoing.destroy();
        stop();
        return;
      }
    }
  } catch {
    // The stream broke after its status was sent: cutting the connection is the only way left to say so.
    outgoing.destroy();
    return;
  } finally {
    gone.removeEventListener("abort", stop);
    // A client that was gone from the start never fires the event, and the stream may hold a file open.
    if (gone.aborted) stop();
  }
  outgoing.end();
}

function drained(outgoing: ServerResponse, gone: AbortSignal, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const settle = (isDrained: boolean) => (): void => {
      callOff();
      outgoing.off("drain", onDrain);
      gone.removeEventListener("abort", onGone);
      resolve(isDrained);
    };
    const onDrain = settle(true);
    const onGone = settle(false);
    const callOff = deadline(timeoutMs, settle(false));
    outgoing.once("drain", onDrain);
    gone.addEventListener("abort", onGone, { once: true });
  });
}
