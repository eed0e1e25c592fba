import type { ZodType } from "zod";

import type { Finding } from "../../lib/core/finding.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { Asked } from "./asked.ts";
import type { BodyProblem, Wire } from "./http-server.ts";
import { problem, type Problem } from "./problem.ts";

/** Reads and checks a JSON body; the error is the answer. */
export async function readJsonBody(
  { header }: Asked,
  wire: Wire,
  limitBytes: number,
): Promise<Result<unknown, Problem>> {
  const type = header("content-type")?.split(";")[0]?.trim().toLowerCase();
  if (type !== "application/json") {
    return err(problem(415, "send the body as application/json", { reason: "content-type" }));
  }
  const text = await wire.readBody(limitBytes);
  if (!text.ok) return err(bodyRefusal(text.error, limitBytes));
  try {
    return ok(JSON.parse(text.value));
  } catch {
    return err(problem(400, "the body is not JSON", { reason: "not-json" }));
  }
}

/** What is collected before it is written. */
const BATCH_BYTES = 4 * 1024 * 1024;

/** Streams a body that belongs at `offset` of a file. `take` may refuse, which ends it. Returns how far the file has come. */
export async function readInBatches(
  wire: Wire,
  { offset, limitBytes }: { readonly offset: number; readonly limitBytes: number },
  take: (offset: number, bytes: Uint8Array) => Promise<Problem | undefined>,
): Promise<Result<number, Problem>> {
  let reached = offset;
  let batch: Uint8Array[] = [];
  let batchBytes = 0;
  let refusal: Problem | undefined;
  const flush = (): Promise<Problem | undefined> => {
    const bytes = Buffer.concat(batch);
    [batch, batchBytes, reached] = [[], 0, reached + bytes.length];
    return take(reached - bytes.length, bytes);
  };
  const read = await wire.readBytes(limitBytes, async (bytes) => {
    batch.push(bytes);
    batchBytes += bytes.length;
    if (batchBytes >= BATCH_BYTES) refusal = await flush();
    return refusal === undefined;
  });
  if (!read.ok) return err(bodyRefusal(read.error, limitBytes));
  refusal ??= await flush();
  return refusal === undefined ? ok(reached) : err(refusal);
}

export function bodyRefusal(what: BodyProblem, limitBytes: number): Problem {
  switch (what) {
    case "too-large":
      return problem(413, `the body is larger than the ${limitBytes} bytes that this route takes`);
    case "timeout":
      return problem(408, "the body did not arrive in time; send it again");
    case "broken":
      return problem(400, "the body broke off");
  }
}

export function checkBody(schema: ZodType, value: unknown): Result<unknown, Problem> {
  const parsed = schema.safeParse(value);
  if (parsed.success) return ok(parsed.data);
  const problems = parsed.error.issues.map((issue): Finding => ({
    severity: "error",
    code: issue.code,
    path: issue.path.map(String).join("."),
    // zod's sentences start upper case and never repeat the value.
    message: issue.message.charAt(0).toLowerCase() + issue.message.slice(1),
  }));
  return err(problem(400, "the body is not what this route takes; see problems", { reason: "invalid-body", problems }));
}
