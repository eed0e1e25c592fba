/**
 * From node:http to a `Handle` and back, with the bounds of docs/reference/api: one place for TLS and socket.
 * Bodies are read only when a route asks, up to what the route allows.
 */
import type { IncomingMessage, ServerResponse } from "node:http";

import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import { type Asked, askedOf } from "./asked.ts";
import type { Caller } from "./caller.ts";
import { deadline } from "./deadline.ts";
import type { Outgoing } from "./outgoing.ts";
import { type Problem, problem } from "./problem.ts";
import { send } from "./send.ts";

export type BodyProblem = "too-large" | "timeout" | "broken";

/** False: no more is wanted. */
export type TakeBytes = (bytes: Uint8Array) => Promise<boolean>;

/** What a route knows beside the request itself. */
export interface Wire {
  readonly caller: Caller;
  /** Who it would be by now: what is pinned, revoked or past its end may have changed since. */
  readonly recheck: () => Caller;
  readonly address: string;
  /** The node's own address that was called; absent on the local socket. */
  readonly calledAt?: string | undefined;
  /** `api.listen` and `api.allowFrom` let it in as they stand, and by none of their exceptions. */
  readonly isInReach?: true;
  /** The number of this connection: the higher, the later it was opened. */
  readonly connection: number;
  readonly readBody: (limitBytes: number) => Promise<Result<string, BodyProblem>>;
  /** A body of any size, piece by piece: the next is read when `take` is through. Only a pause of the sender is a timeout. */
  readonly readBytes: (limitBytes: number, take: TakeBytes) => Promise<Result<void, BodyProblem>>;
  /** Aborted when the client has gone, or the server stops. */
  readonly signal: () => AbortSignal;
}

export type Handle = (asked: Asked, wire: Wire) => Outgoing | Promise<Outgoing>;

/** The connection that a request came over. */
export interface Line extends Pick<Wire, "address" | "calledAt" | "connection" | "recheck"> {
  readonly handle: Handle;
  readonly limits: Readonly<Record<"bodyMs" | "slowReaderMs", number>>;
}

/** Without a reason the runtime would make one each time, with a stack. */
const GONE = new DOMException("the exchange is over", "AbortError");

let arriving: Promise<void> | undefined;

/** Requests that were read in one round of the event loop go on together, and share the looks at files that each one needs (`forNow`). */
const allArrived = (): Promise<void> =>
  (arriving ??= new Promise((resolve) =>
    setImmediate(() => {
      arriving = undefined;
      resolve();
    }),
  ));

/** Never rejects: what goes wrong here ends this one exchange. */
export async function exchange(incoming: IncomingMessage, outgoing: ServerResponse, line: Line): Promise<void> {
  const { bodyMs, slowReaderMs } = line.limits;
  let gone: AbortController | undefined;
  let isGone = false;
  const leave = (): void => {
    isGone = true;
    gone?.abort(GONE);
  };
  outgoing.on("close", leave);
  outgoing.on("error", leave);
  incoming.on("error", leave);
  const signal = (): AbortSignal => (isGone ? AbortSignal.abort(GONE) : (gone ??= new AbortController()).signal);
  const asked = askedOf(incoming.method ?? "GET", incoming.url ?? "/", incoming.rawHeaders);
  await allArrived();
  let isBodyRead = false;
  let answer: Outgoing;
  try {
    if (asked === undefined) answer = problem(400, "this request line or a header can't be read");
    else {
      answer = await line.handle(asked, {
        caller: line.recheck(),
        recheck: line.recheck,
        address: line.address,
        calledAt: line.calledAt,
        connection: line.connection,
        signal,
        readBody: (limit) => {
          isBodyRead = true;
          return readBody(incoming, limit, bodyMs);
        },
        readBytes: (limit, take) => {
          isBodyRead = true;
          return readBytes(incoming, limit, bodyMs, take);
        },
      });
    }
  } catch (thrown) {
    answer = unexpected(thrown);
  }
  const hasBody =
    asked === undefined ||
    asked.header("transfer-encoding") !== undefined ||
    Number(asked.header("content-length")) > 0;
  // An unread body would be taken for the next request, and reading a refused one costs what the refusal saved.
  const mustClose = hasBody && (!isBodyRead || !incoming.complete);
  try {
    await send(answer, incoming, outgoing, { mustClose, signal, slowReaderMs });
  } catch (thrown) {
    unexpected(thrown);
    incoming.socket.destroy();
  }
}

/** The journal is told what it was; the caller only that there was something. */
export function unexpected(thrown: unknown): Problem {
  process.stderr.write(`${thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown)}\n`);
  return problem(500, "something unexpected happened; the journal of corium-apid says what");
}

async function readBody(
  incoming: IncomingMessage,
  limitBytes: number,
  timeoutMs: number,
): Promise<Result<string, BodyProblem>> {
  if (Number(incoming.headers["content-length"] ?? 0) > limitBytes) return err("too-large");
  if (incoming.destroyed) return err("broken");
  const chunks: Buffer[] = [];
  let size = 0;
  return new Promise((resolve) => {
    const settle = (result: Result<string, BodyProblem>): void => {
      callOff();
      incoming.off("data", onData);
      resolve(result);
    };
    const callOff = deadline(timeoutMs, () => settle(err("timeout")));
    // Counted while it streams: a chunked body says nothing of its length beforehand.
    const onData = (chunk: Buffer): void => {
      size += chunk.length;
      if (size > limitBytes) settle(err("too-large"));
      else chunks.push(chunk);
    };
    incoming.on("data", onData);
    incoming.on("end", () => settle(ok(Buffer.concat(chunks).toString("utf8"))));
    incoming.on("error", () => settle(err("broken")));
    incoming.on("close", () => settle(err("broken")));
  });
}

async function readBytes(
  incoming: IncomingMessage,
  limitBytes: number,
  pauseMs: number,
  take: TakeBytes,
): Promise<Result<void, BodyProblem>> {
  if (Number(incoming.headers["content-length"] ?? 0) > limitBytes) return err("too-large");
  // Leaving early must not destroy the socket: the refusal still has to go over it.
  const chunks: AsyncIterator<Buffer> = incoming.iterator({ destroyOnReturn: false });
  for (let size = 0; ;) {
    const late = Promise.withResolvers<BodyProblem>();
    const callOff = deadline(pauseMs, () => late.resolve("timeout"));
    const next = await Promise.race([chunks.next().catch((): BodyProblem => "broken"), late.promise]);
    callOff();
    if (typeof next === "string") return err(next);
    if (next.done === true) return incoming.complete ? ok(undefined) : err("broken");
    size += next.value.length;
    if (size > limitBytes) return err("too-large");
    // On a socket that was handed over Bun reads on whoever waits, and a slow disk would have the body in memory.
    incoming.socket.pause();
    const isWanted = await take(next.value).finally(() => incoming.socket.resume());
    if (!isWanted) return ok(undefined);
  }
}
