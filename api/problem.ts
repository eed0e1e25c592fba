import { type AppError, withoutStop } from "../kit/app-error.ts";
import type { ErrorBody } from "../contract/wire.ts";
import type { Answer } from "./reply.ts";

export type FailureStatus = 400 | 401 | 403 | 404 | 405 | 408 | 409 | 412 | 413 | 414 | 415 | 429 | 431 | 500 | 503;

/** A refusal: `error` is a sentence that says what to do. */
export function problem(
  status: FailureStatus,
  error: string,
  more: Omit<ErrorBody, "error"> = {},
  headers: Readonly<Record<string, string>> = {},
): Response {
  const body: ErrorBody = { error, ...more };
  return jsonResponse(status, body, headers);
}

/** A refusal that a service has worded. */
export const refusalOf = ({ status, body }: { readonly status: FailureStatus; readonly body: ErrorBody }): Response =>
  jsonResponse(status, body, {});

/** The chain on one line and the cure behind it. */
export function sentence(error: AppError): string {
  const chain: string[] = [];
  const hints: string[] = [];
  for (let at: AppError | undefined = error; at !== undefined; at = at.cause) {
    chain.push(at.message, ...(at.details ?? []).slice(0, 8));
    if (at.hint !== undefined) hints.push(at.hint);
  }
  return [chain.map(withoutStop).join(": "), ...hints].join("; ");
}

export function json<Status extends 200 | 202, const Body>(
  status: Status,
  body: Body,
  headers: Readonly<Record<string, string>> = {},
): Answer<Status, Body> {
  return { response: jsonResponse(status, body, headers) };
}

export function plainText(text: string, type: string): Answer<"text", string> {
  return { response: new Response(text, { headers: { "content-type": type, "cache-control": "no-store" } }) };
}

/** For a body that is sent many times: it is put into words once. */
export function preparedJson<const Body>(
  body: Body,
  headers: Readonly<Record<string, string>> = {},
): () => Answer<200, Body> {
  const whole = wholeOf(body, headers);
  return () => ({ response: new WholeResponse(200, whole) });
}

const jsonResponse = (status: number, body: unknown, headers: Readonly<Record<string, string>>): Response =>
  new WholeResponse(status, wholeOf(body, headers));

function wholeOf(body: unknown, headers: Readonly<Record<string, string>>): Whole {
  const text = `${JSON.stringify(body)}\n`;
  const length = String(Buffer.byteLength(text));
  return {
    text,
    headers: { "content-type": "application/json", "content-length": length, "cache-control": "no-store", ...headers },
  };
}

interface Whole {
  readonly text: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** The server sends its text as it is, without a stream to read it from. */
export class WholeResponse extends Response {
  readonly whole: string;

  constructor(status: number, { text, headers }: Whole) {
    super(text, { status, headers });
    this.whole = text;
  }
}

/** The server gives a reader a limited time for each piece. */
const PIECE_BYTES = 64 * 1024;

export function file(bytes: Uint8Array): Answer<"bytes", string> {
  let at = 0;
  const pieces = new ReadableStream<Uint8Array>({
    pull: (stream) => (at < bytes.length ? stream.enqueue(bytes.subarray(at, (at += PIECE_BYTES))) : stream.close()),
  });
  const headers = { "content-type": "application/octet-stream", "cache-control": "no-store" };
  return { response: new Response(pieces, { headers: { ...headers, "content-length": String(bytes.length) } }) };
}
