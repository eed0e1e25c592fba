/**
 * A bucket of an S3-compatible store: four requests, signed as Signature Version 4 has it, with the bucket in the path. Bun's own
 * client takes no certificate authority but the system's. Address and key are always given: none comes from the environment.
 */
import { XML } from "bun";
import { createHmac } from "node:crypto";
import { rootCertificates } from "node:tls";
import { z } from "zod";

import { type AppError, fail } from "../kit/app-error.ts";
import type { OpenBucket } from "../kit/ports.ts";
import { ok, type Result } from "../kit/result.ts";
import { sha256Of } from "../kit/sha256.ts";
import { fetchError } from "./http.ts";

type Where = Parameters<OpenBucket>[0];

interface Call {
  readonly method: "GET" | "PUT" | "DELETE";
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
}

const MAX_PAGES = 100;

const objectSchema = z.object({ Key: z.string(), Size: z.coerce.number() });
const pageSchema = z.object({
  ListBucketResult: z.object({
    // XML does not tell a list of one from the one.
    Contents: z.preprocess((found) => [found ?? []].flat(), z.array(objectSchema)).default([]),
    IsTruncated: z.string().optional(),
    NextContinuationToken: z.string().optional(),
  }),
});
const refusalSchema = z.object({ Error: z.object({ Code: z.string(), Message: z.string().default("") }) });

export const realBucket: OpenBucket = (where) => {
  const change = async (call: Call, timeoutMs: number): Promise<Result<void, AppError>> => {
    const answer = await ask(where, call, AbortSignal.timeout(timeoutMs));
    return answer.ok ? ok(undefined) : answer;
  };
  return {
    async list(prefix, timeoutMs) {
      const late = AbortSignal.timeout(timeoutMs);
      const found: { key: string; sizeBytes: number }[] = [];
      let next: string | undefined;
      for (let count = 0; count < MAX_PAGES; count += 1) {
        const query = { "list-type": "2", prefix, ...(next && { "continuation-token": next }) };
        const answer = await ask(where, { method: "GET", query }, late);
        if (!answer.ok) return answer;
        const page = pageSchema.safeParse(parseXml(answer.value)).data?.ListBucketResult;
        if (page === undefined) return fail("s3", `${where.endpoint}: its answer is no list of a bucket`);
        found.push(...page.Contents.map(({ Key, Size }) => ({ key: Key, sizeBytes: Size })));
        next = page.NextContinuationToken;
        if (page.IsTruncated !== "true" || next === undefined) return ok(found);
      }
      return fail("s3", `${where.endpoint}: its list has more than ${MAX_PAGES} pages`);
    },
    put: (key, body, timeoutMs) => change({ method: "PUT", key, body }, timeoutMs),
    get: (key, timeoutMs) => ask(where, { method: "GET", key }, AbortSignal.timeout(timeoutMs)),
    remove: (key, timeoutMs) => change({ method: "DELETE", key }, timeoutMs),
  };
};

/** The value is the body of a success. */
async function ask(where: Where, call: Call, signal: AbortSignal): Promise<Result<Uint8Array, AppError>> {
  const { endpoint, trust } = where;
  const url = urlOf(where, call);
  try {
    const response = await fetch(url, {
      method: call.method,
      headers: signedHeaders(where, call, url),
      ...(call.body && { body: call.body }),
      redirect: "manual",
      keepalive: false,
      signal,
      tls: { rejectUnauthorized: true, ...(trust && { ca: [...rootCertificates, trust] }) },
    });
    const body = await response.bytes();
    if (response.ok) return ok(body);
    const said = refusalSchema.safeParse(parseXml(body)).data?.Error;
    const why = said === undefined ? `it answers ${response.status}` : `${said.Code}: ${said.Message}`;
    return fail("s3", `${endpoint}: ${why.slice(0, 200)}`);
  } catch (thrown) {
    return { ok: false, error: fetchError(new URL(endpoint), thrown) };
  }
}

/** All but letters, digits and `-._~`, which is more than `encodeURIComponent` takes. */
const encode = (text: string): string =>
  encodeURIComponent(text).replaceAll(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);

/** In the very form that is signed. */
function urlOf({ endpoint, bucket }: Where, { key, query = {} }: Call): URL {
  const url = new URL(endpoint);
  url.pathname = [url.pathname.replace(/\/+$/, ""), bucket, ...(key?.split("/").map(encode) ?? [])].join("/");
  url.search = Object.entries(query)
    .map(([name, value]) => `${name}=${encode(value)}`)
    .toSorted()
    .join("&");
  return url;
}

function signedHeaders(where: Where, { method, body }: Call, url: URL): Record<string, string> {
  const at = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, "");
  const digest = sha256Of(body ?? "");
  const headers = { host: url.host, "x-amz-content-sha256": digest, "x-amz-date": at };
  const names = Object.keys(headers).join(";");
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`);
  const request = [method, url.pathname, url.search.slice(1), ...lines, "", names, digest].join("\n");
  const scope = [at.slice(0, 8), where.region ?? "us-east-1", "s3", "aws4_request"];
  const signature = [...scope, ["AWS4-HMAC-SHA256", at, scope.join("/"), sha256Of(request)].join("\n")].reduce(
    (key: Buffer, part) => createHmac("sha256", key).update(part).digest(),
    Buffer.from(`AWS4${where.secretAccessKey.reveal()}`),
  );
  const credential = [where.accessKeyId, ...scope].join("/");
  const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${signature.toString("hex")}`;
  return { ...headers, authorization };
}

function parseXml(bytes: Uint8Array): unknown {
  try {
    return XML.parse(bytes);
  } catch {
    return undefined;
  }
}
