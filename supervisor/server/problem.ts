import { type AppError, stripTrailingPeriod } from "../../lib/core/app-error.ts";
import type { ErrorBody } from "../../api/wire.ts";
import type { SuccessResponse, HttpResponse } from "./response.ts";

export type HttpErrorStatus = 400 | 401 | 403 | 404 | 405 | 408 | 409 | 412 | 413 | 414 | 415 | 429 | 431 | 500 | 503;

type ResponseHeaders = HttpResponse["headers"];

/** An error response of the API. */
export class ErrorResponse implements HttpResponse<string> {
  readonly status: HttpErrorStatus;
  readonly headers: ResponseHeaders;
  readonly body: string;
  readonly said: ErrorBody;

  constructor(status: HttpErrorStatus, said: ErrorBody, headers: ResponseHeaders = {}) {
    ({ headers: this.headers, body: this.body } = asJson(said, headers));
    this.status = status;
    this.said = said;
  }
}

/** Creates an error response. `error` should tell the user what to do next. */
export const problem = (
  status: HttpErrorStatus,
  error: string,
  more: Omit<ErrorBody, "error"> = {},
  headers: ResponseHeaders = {},
): ErrorResponse => new ErrorResponse(status, { error, ...more }, headers);

/** Turns a service's refusal into an error response. */
export const refusalToResponse = ({
  status,
  body,
}: {
  readonly status: HttpErrorStatus;
  readonly body: ErrorBody;
}): ErrorResponse => new ErrorResponse(status, body);

/** Joins the error and its causes on one line, followed by their hints. */
export function formatErrorForResponse(error: AppError): string {
  const chain: string[] = [];
  const hints: string[] = [];
  for (let current: AppError | undefined = error; current !== undefined; current = current.cause) {
    chain.push(current.message, ...(current.details ?? []).slice(0, 8));
    if (current.hint !== undefined) hints.push(current.hint);
  }
  return [chain.map(stripTrailingPeriod).join(": "), ...hints].join("; ");
}

export const jsonResponse = <Status extends 200 | 202, const Body>(
  status: Status,
  body: Body,
  headers: ResponseHeaders = {},
): SuccessResponse<Status, Body> => ({ status, ...asJson(body, headers) });

const asJson = (value: unknown, headers: ResponseHeaders) =>
  asText(`${JSON.stringify(value)}\n`, "application/json", headers);

export const textResponse = (text: string, type: string): SuccessResponse<"text", string> => ({
  status: 200,
  ...asText(text, type),
});

const asText = (body: string, type: string, more: ResponseHeaders = {}): Omit<HttpResponse<string>, "status"> => ({
  headers: {
    "content-type": type,
    "content-length": String(Buffer.byteLength(body)),
    "cache-control": "no-store",
    ...more,
  },
  body,
});

export const fileResponseHeaders = (sizeBytes: number): ResponseHeaders => ({
  "content-type": "application/octet-stream",
  "content-length": String(sizeBytes),
  "cache-control": "no-store",
});

export const fileResponse = (bytes: Uint8Array): SuccessResponse<"bytes", string> => ({
  status: 200,
  headers: fileResponseHeaders(bytes.length),
  body: new Blob([bytes]).stream(),
});
