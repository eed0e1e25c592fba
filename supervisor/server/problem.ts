import { type AppError, withoutStop } from "../../lib/core/app-error.ts";
import type { ErrorBody } from "../../api/wire.ts";
import type { Answer, Outgoing } from "./outgoing.ts";

export type FailureStatus = 400 | 401 | 403 | 404 | 405 | 408 | 409 | 412 | 413 | 414 | 415 | 429 | 431 | 500 | 503;

type Headers = Outgoing["headers"];

/** A refusal. */
export class Problem implements Outgoing<string> {
  readonly status: FailureStatus;
  readonly headers: Headers;
  readonly body: string;
  readonly said: ErrorBody;

  constructor(status: FailureStatus, said: ErrorBody, headers: Headers = {}) {
    ({ headers: this.headers, body: this.body } = asJson(said, headers));
    this.status = status;
    this.said = said;
  }
}

/** `error` is a sentence that says what to do. */
export const problem = (
  status: FailureStatus,
  error: string,
  more: Omit<ErrorBody, "error"> = {},
  headers: Headers = {},
): Problem => new Problem(status, { error, ...more }, headers);

/** A refusal that a service has worded. */
export const refusalOf = ({ status, body }: { readonly status: FailureStatus; readonly body: ErrorBody }): Problem =>
  new Problem(status, body);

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

export const json = <Status extends 200 | 202, const Body>(
  status: Status,
  body: Body,
  headers: Headers = {},
): Answer<Status, Body> => ({ status, ...asJson(body, headers) });

const asJson = (value: unknown, headers: Headers) => asText(`${JSON.stringify(value)}\n`, "application/json", headers);

export const plainText = (text: string, type: string): Answer<"text", string> => ({
  status: 200,
  ...asText(text, type),
});

const asText = (body: string, type: string, more: Headers = {}): Omit<Outgoing<string>, "status"> => ({
  headers: {
    "content-type": type,
    "content-length": String(Buffer.byteLength(body)),
    "cache-control": "no-store",
    ...more,
  },
  body,
});

/** The server gives a reader a limited time for each piece. */
export const PIECE_BYTES = 64 * 1024;

export function inPieces(bytes: Uint8Array): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream({
    pull: (stream) => (at < bytes.length ? stream.enqueue(bytes.subarray(at, (at += PIECE_BYTES))) : stream.close()),
  });
}

export const fileHeaders = (sizeBytes: number): Headers => ({
  "content-type": "application/octet-stream",
  "content-length": String(sizeBytes),
  "cache-control": "no-store",
});

export const file = (bytes: Uint8Array): Answer<"bytes", string> => ({
  status: 200,
  headers: fileHeaders(bytes.length),
  body: inPieces(bytes),
});
