/**
 * A bucket of an S3-compatible store: four requests, with the bucket in the path. Bun's own client takes no certificate authority
 * but the system's. Address and key are always given: none comes from the environment.
 */
import { AwsV4Signer } from "aws4fetch";
import { XML } from "bun";
import { rootCertificates } from "node:tls";
import { z } from "zod";

import { type AppError, fail } from "../core/app-error.ts";
import { type Payload, StreamError } from "../core/byte-stream.ts";
import type { OpenBucket } from "../core/ports.ts";
import { ok, type Result } from "../core/result.ts";
import { sha256Of } from "../core/sha256.ts";
import { fetchError, readCapped } from "./http.ts";
import { proxyFor } from "./http-proxy.ts";

type Where = Parameters<OpenBucket>[0];

interface Call {
  readonly method: "GET" | "PUT" | "DELETE";
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Payload;
}

const MAX_PAGES = 100;
/** A page has a thousand keys of at most 1 KiB. */
const PAGE_BYTES = 4 * 1024 * 1024;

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
    async *get(key, timeoutMs) {
      const response = await send(where, { method: "GET", key }, AbortSignal.timeout(timeoutMs));
      if (!response.ok) throw new StreamError(response.error);
      try {
        yield* response.value.body ?? [];
      } catch (thrown) {
        throw new StreamError(fetchError(new URL(where.endpoint), thrown));
      }
    },
    remove: (key, timeoutMs) => change({ method: "DELETE", key }, timeoutMs),
  };
};

/** The value is the body of a success. */
async function ask(where: Where, call: Call, signal: AbortSignal): Promise<Result<Uint8Array, AppError>> {
  const response = await send(where, call, signal);
  return response.ok ? readBody(where, response.value) : response;
}

async function readBody({ endpoint }: Where, response: Response): Promise<Result<Uint8Array, AppError>> {
  try {
    const body = await readCapped(response, { maxBytes: PAGE_BYTES });
    return body === undefined ? fail("s3", `${endpoint}: its answer is larger than ${PAGE_BYTES} bytes`) : ok(body);
  } catch (thrown) {
    return { ok: false, error: fetchError(new URL(endpoint), thrown) };
  }
}

/** The value is a successful response whose body is still unread. */
async function send(where: Where, call: Call, signal: AbortSignal): Promise<Result<Response, AppError>> {
  const { endpoint, trust } = where;
  const url = urlOf(where, call);
  const proxy = where.proxy && proxyFor(new URL(url), where.proxy);
  try {
    const headers = await signedHeaders(where, call, url);
    // Without a length the body would be sent in chunked encoding, which S3 refuses.
    if (call.body !== undefined) headers.set("content-length", String(call.body.sizeBytes));
    const response = await fetch(url, {
      ...(where.proxy && { proxy: proxy ?? false }),
      method: call.method,
      headers,
      ...(call.body && { body: call.body.read() }),
      redirect: "manual",
      keepalive: false,
      signal,
      tls: { rejectUnauthorized: true, ...(trust && { ca: [...rootCertificates, trust] }) },
    });
    if (response.ok) return ok(response);
    const body = await readBody(where, response);
    if (!body.ok) return body;
    const said = refusalSchema.safeParse(parseXml(body.value)).data?.Error;
    const why = said === undefined ? `it answers ${response.status}` : `${said.Code}: ${said.Message}`;
    return fail("s3", `${endpoint}: ${why.slice(0, 200)}`);
  } catch (thrown) {
    return {
      ok: false,
      error: thrown instanceof StreamError ? thrown.error : fetchError(new URL(endpoint), thrown, proxy),
    };
  }
}

/** A store decodes address and query before it checks the signature, and not every one takes `+` for a space. */
function urlOf({ endpoint, bucket }: Where, { key, query = {} }: Call): string {
  const url = new URL(endpoint);
  const path = key?.split("/").map(encodeURIComponent) ?? [];
  url.pathname = [url.pathname.replace(/\/+$/, ""), bucket, ...path].join("/");
  url.search = Object.entries(query)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&");
  return url.href;
}

async function signedHeaders(where: Where, { method, body }: Call, url: string): Promise<Headers> {
  const { accessKeyId, region = "us-east-1" } = where;
  // Without this header the signature would not cover the content, which over http anybody could then replace.
  const headers = { "x-amz-content-sha256": body?.sha256 ?? sha256Of("") };
  const key = { accessKeyId, secretAccessKey: where.secretAccessKey.reveal() };
  return (await new AwsV4Signer({ ...key, service: "s3", region, method, url, headers }).sign()).headers;
}

function parseXml(bytes: Uint8Array): unknown {
  try {
    return XML.parse(bytes);
  } catch {
    return undefined;
  }
}
