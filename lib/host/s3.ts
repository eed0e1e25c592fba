/**
 * A minimal client for S3-compatible stores, with four operations and path-style URLs. Bun's own client is not used
 * because it cannot trust additional CAs. The endpoint and credentials are always passed in, never read from the
 * environment.
 */
import { AwsV4Signer } from "aws4fetch";
import { XML } from "bun";
import { rootCertificates } from "node:tls";
import { z } from "zod";

import { type AppError, fail } from "../core/app-error.ts";
import { type RereadablePayload, StreamError } from "../core/byte-stream.ts";
import type { S3BucketOpener } from "../core/ports.ts";
import { ok, type Result } from "../core/result.ts";
import { sha256Of } from "../core/sha256.ts";
import { fetchErrorToAppError, readResponseBodyCapped } from "./http.ts";
import { selectProxyUrl } from "./http-proxy.ts";

type BucketConfig = Parameters<S3BucketOpener>[0];

interface S3Request {
  readonly method: "GET" | "PUT" | "DELETE";
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: RereadablePayload;
}

const MAX_PAGES = 100;
/** A page of a listing has up to a thousand keys of at most 1 KiB each. */
const PAGE_BYTES = 4 * 1024 * 1024;

const objectSchema = z.object({ Key: z.string(), Size: z.coerce.number() });
const pageSchema = z.object({
  ListBucketResult: z.object({
    // XML does not distinguish a single element from a list of one.
    Contents: z.preprocess((found) => [found ?? []].flat(), z.array(objectSchema)).default([]),
    IsTruncated: z.string().optional(),
    NextContinuationToken: z.string().optional(),
  }),
});
const errorSchema = z.object({ Error: z.object({ Code: z.string(), Message: z.string().default("") }) });

export const openS3Bucket: S3BucketOpener = (config) => {
  const change = async (call: S3Request, timeoutMs: number): Promise<Result<void, AppError>> => {
    const result = await requestBody(config, call, AbortSignal.timeout(timeoutMs));
    return result.ok ? ok(undefined) : result;
  };
  return {
    async list(prefix, timeoutMs) {
      const timeout = AbortSignal.timeout(timeoutMs);
      const found: { key: string; sizeBytes: number }[] = [];
      let next: string | undefined;
      for (let count = 0; count < MAX_PAGES; count += 1) {
        const query = { "list-type": "2", prefix, ...(next && { "continuation-token": next }) };
        const result = await requestBody(config, { method: "GET", query }, timeout);
        if (!result.ok) return result;
        const page = pageSchema.safeParse(parseXml(result.value)).data?.ListBucketResult;
        if (page === undefined) return fail("s3", `${config.endpoint}: the response is not a valid bucket listing`);
        found.push(...page.Contents.map(({ Key, Size }) => ({ key: Key, sizeBytes: Size })));
        next = page.NextContinuationToken;
        if (page.IsTruncated !== "true" || next === undefined) return ok(found);
      }
      return fail("s3", `${config.endpoint}: the bucket listing has more than ${MAX_PAGES} pages`);
    },
    put: (key, body, timeoutMs) => change({ method: "PUT", key, body }, timeoutMs),
    async *get(key, timeoutMs) {
      const response = await send(config, { method: "GET", key }, AbortSignal.timeout(timeoutMs));
      if (!response.ok) throw new StreamError(response.error);
      try {
        yield* response.value.body ?? [];
      } catch (thrown) {
        throw new StreamError(fetchErrorToAppError(new URL(config.endpoint), thrown));
      }
    },
    remove: (key, timeoutMs) => change({ method: "DELETE", key }, timeoutMs),
  };
};

/** Sends a request and returns the body of a successful response. */
async function requestBody(
  config: BucketConfig,
  call: S3Request,
  signal: AbortSignal,
): Promise<Result<Uint8Array, AppError>> {
  const response = await send(config, call, signal);
  return response.ok ? readBody(config, response.value) : response;
}

async function readBody({ endpoint }: BucketConfig, response: Response): Promise<Result<Uint8Array, AppError>> {
  try {
    const body = await readResponseBodyCapped(response, { maxBytes: PAGE_BYTES });
    return body === undefined ? fail("s3", `${endpoint}: the response is larger than ${PAGE_BYTES} bytes`) : ok(body);
  } catch (thrown) {
    return { ok: false, error: fetchErrorToAppError(new URL(endpoint), thrown) };
  }
}

/** Sends a request and returns a successful response with its body still unread. */
async function send(config: BucketConfig, call: S3Request, signal: AbortSignal): Promise<Result<Response, AppError>> {
  const { endpoint, trust } = config;
  const url = urlOf(config, call);
  const proxy = config.proxy && selectProxyUrl(new URL(url), config.proxy);
  try {
    const headers = await signedHeaders(config, call, url);
    // Without a length the body would be sent in chunked encoding, which S3 refuses.
    if (call.body !== undefined) headers.set("content-length", String(call.body.sizeBytes));
    const response = await fetch(url, {
      ...(config.proxy && { proxy: proxy ?? false }),
      method: call.method,
      headers,
      ...(call.body && { body: call.body.read() }),
      redirect: "manual",
      keepalive: false,
      signal,
      tls: { rejectUnauthorized: true, ...(trust && { ca: [...rootCertificates, trust] }) },
    });
    if (response.ok) return ok(response);
    const body = await readBody(config, response);
    if (!body.ok) return body;
    const s3Error = errorSchema.safeParse(parseXml(body.value)).data?.Error;
    const why =
      s3Error === undefined ? `the server returned HTTP ${response.status}` : `${s3Error.Code}: ${s3Error.Message}`;
    return fail("s3", `${endpoint}: ${why.slice(0, 200)}`);
  } catch (thrown) {
    return {
      ok: false,
      error: thrown instanceof StreamError ? thrown.error : fetchErrorToAppError(new URL(endpoint), thrown, proxy),
    };
  }
}

/**
 * Builds the request URL with percent-encoding. Stores decode the path and query before checking the signature, and not
 * all of them read `+` as a space.
 */
function urlOf({ endpoint, bucket }: BucketConfig, { key, query = {} }: S3Request): string {
  const url = new URL(endpoint);
  const path = key?.split("/").map(encodeURIComponent) ?? [];
  url.pathname = [url.pathname.replace(/\/+$/, ""), bucket, ...path].join("/");
  url.search = Object.entries(query)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&");
  return url.href;
}

async function signedHeaders(config: BucketConfig, { method, body }: S3Request, url: string): Promise<Headers> {
  const { accessKeyId, region = "us-east-1" } = config;
  // Without this header the signature would not cover the body, which anyone could then replace over plain http.
  const headers = { "x-amz-content-sha256": body?.sha256 ?? sha256Of("") };
  const key = { accessKeyId, secretAccessKey: config.secretAccessKey.reveal() };
  return (await new AwsV4Signer({ ...key, service: "s3", region, method, url, headers }).sign()).headers;
}

function parseXml(bytes: Uint8Array): unknown {
  try {
    return XML.parse(bytes);
  } catch {
    return undefined;
  }
}
