import type { HonoRequest } from "hono";
import type { ZodType } from "zod";

import type { Finding } from "../../lib/core/finding.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { BodyReadError, RequestContext } from "./http-server.ts";
import { problem, type ErrorResponse } from "./problem.ts";

/** Reads and parses a JSON body. On failure the error is the response to send. */
export async function readJsonBody(
  request: HonoRequest,
  context: RequestContext,
  limitBytes: number,
): Promise<Result<unknown, ErrorResponse>> {
  const type = request.header("content-type")?.split(";")[0]?.trim().toLowerCase();
  if (type !== "application/json") {
    return err(
      problem(415, "unsupported content type; send the request body as application/json", { reason: "content-type" }),
    );
  }
  const text = await context.readBody(limitBytes);
  if (!text.ok) return err(bodyErrorResponse(text.error, limitBytes));
  try {
    return ok(JSON.parse(text.value));
  } catch {
    return err(problem(400, "the request body is not valid JSON", { reason: "not-json" }));
  }
}

/** This many bytes are collected before each write. */
const BATCH_BYTES = 4 * 1024 * 1024;

/**
 * Streams a body that belongs at `offset` in a file, and returns the offset reached. `write` ends the upload by
 * returning an error response.
 */
export async function streamBodyToWriter(
  context: RequestContext,
  { offset, limitBytes }: { readonly offset: number; readonly limitBytes: number },
  write: (offset: number, bytes: Uint8Array) => Promise<ErrorResponse | undefined>,
): Promise<Result<number, ErrorResponse>> {
  let endOffset = offset;
  let batch: Uint8Array[] = [];
  let batchBytes = 0;
  let refusal: ErrorResponse | undefined;
  const flush = (): Promise<ErrorResponse | undefined> => {
    const bytes = Buffer.concat(batch);
    [batch, batchBytes, endOffset] = [[], 0, endOffset + bytes.length];
    return write(endOffset - bytes.length, bytes);
  };
  const read = await context.readBytes(limitBytes, async (bytes) => {
    batch.push(bytes);
    batchBytes += bytes.length;
    if (batchBytes >= BATCH_BYTES) refusal = await flush();
    return refusal === undefined;
  });
  if (!read.ok) return err(bodyErrorResponse(read.error, limitBytes));
  refusal ??= await flush();
  return refusal === undefined ? ok(endOffset) : err(refusal);
}

export function bodyErrorResponse(reason: BodyReadError, limitBytes: number): ErrorResponse {
  switch (reason) {
    case "too-large":
      return problem(413, `the request body exceeds this route's limit of ${limitBytes} bytes`);
    case "timeout":
      return problem(408, "timed out reading the request body; send the request again");
    case "not-utf8":
      return problem(400, "the request body is not UTF-8 text; save it as UTF-8", { reason: "not-utf8" });
    case "broken":
      return problem(400, "the connection closed before the request body was complete");
  }
}

export function validateBody(schema: ZodType, value: unknown): Result<unknown, ErrorResponse> {
  const parsed = schema.safeParse(value);
  if (parsed.success) return ok(parsed.data);
  const problems = parsed.error.issues.map((issue): Finding => ({
    severity: "error",
    code: issue.code,
    path: issue.path.map(String).join("."),
    // Zod's messages start with a capital letter and never contain the value.
    message: issue.message.charAt(0).toLowerCase() + issue.message.slice(1),
  }));
  return err(
    problem(400, "invalid request body; the field problems lists the errors", { reason: "invalid-body", problems }),
  );
}
