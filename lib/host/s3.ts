/**
 * A minimal client for S3-compatible stores, with four operations. Bun's own client is not used
 * because it cannot trust additional CAs. The endpoint and credentials are always passed in, never read from the
 * environment.
 */
import { AwsV4Signer } from "aws4fetch";
import { XML } from "bun";
import { createHash } from "node:crypto";
import { z } from "zod";

import type { ErrorCode } from "../core/error-code.ts";
import { type AppError, appError } from "../core/app-error.ts";
import { type RereadablePayload, StreamError, streamErrorToResult } from "../core/byte-stream.ts";
import type { S3BucketOpener, S3Object } from "../core/ports.ts";
import { redactUrl } from "../core/redact-url.ts";
import { err, ok, type Result } from "../core/result.ts";
import { ARCHIVED_OBJECT_ERROR, NOT_S3_ERROR, REDIRECT_HINT, UPLOAD_LIMIT_ERROR } from "../core/s3-errors.ts";
import { resolveS3Region } from "../core/s3-region.ts";
import { sha256Of } from "../core/sha256.ts";
import { fetchErrorToAppError, readResponseBodyCapped } from "./http.ts";
import { selectProxyUrl } from "./http-proxy.ts";
import { fetchWithTrust } from "./http-trust.ts";

type BucketConfig = Parameters<S3BucketOpener>[0];

interface S3Request {
  readonly method: "GET" | "PUT" | "DELETE";
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: RereadablePayload & { readonly md5: string };
}

interface FailedAttempt {
  readonly error: AppError;
  readonly isTemporary: boolean;
  readonly status?: number;
}

/** The longest pause before each retry. Together they fit into the 30 seconds that a listing may take. */
const RETRY_DELAYS_MS = [500, 1000, 2000, 4000, 8000];
/** Stores return these statuses in normal operation, and expect the client to try again. */
const TEMPORARY_STATUSES = new Set([408, 429, 500, 502, 503, 504]);

const MAX_PAGES = 100;
/** A page of a listing has up to a thousand keys of at most 1 KiB each. */
const PAGE_BYTES = 4 * 1024 * 1024;

const optionalText = z.string().optional().catch(undefined);
const objectSchema = z
  .object({ Key: z.string(), Size: z.coerce.number(), StorageClass: optionalText, LastModified: optionalText })
  .transform(({ Key, Size, StorageClass, LastModified }): S3Object => ({
    key: Key,
    sizeBytes: Size,
    ...(StorageClass && { storageClass: StorageClass }),
    ...(LastModified && { modifiedAt: LastModified }),
  }));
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
  const abortAfter = (timeoutMs: number): AbortSignal =>
    AbortSignal.any([AbortSignal.timeout(timeoutMs), ...(config.signal === undefined ? [] : [config.signal])]);
  const change = async (call: S3Request, timeoutMs: number): Promise<Result<void, AppError>> => {
    const result = await requestBody(config, call, abortAfter(timeoutMs));
    return result.ok ? ok(undefined) : result;
  };
  return {
    async list(prefix, timeoutMs, { isFirstPageEnough = false } = {}) {
      const timeout = abortAfter(timeoutMs);
      const found: S3Object[] = [];
      let next: string | undefined;
      for (let count = 0; count < MAX_PAGES; count += 1) {
        const query = { "list-type": "2", prefix, ...(next && { "continuation-token": next }) };
        const result = await requestBody(config, { method: "GET", query }, timeout);
        if (!result.ok) return result;
        const page = pageSchema.safeParse(parseXml(result.value)).data?.ListBucketResult;
        if (page === undefined) return err(explain(config, NOT_S3_ERROR, "its response is not a bucket listing"));
        found.push(...page.Contents);
        next = page.NextContinuationToken;
        if (isFirstPageEnough || page.IsTruncated !== "true" || next === undefined) return ok(found);
      }
      return err(storeError(config, `the bucket listing has more than ${MAX_PAGES} pages`));
    },
    async put(key, body, timeoutMs) {
      const md5 = await computeMd5(config, body);
      return md5.ok ? change({ method: "PUT", key, body: { ...body, md5: md5.value } }, timeoutMs) : md5;
    },
    async *get(key, timeoutMs) {
      const response = await send(config, { method: "GET", key }, abortAfter(timeoutMs));
      if (!response.ok) throw new StreamError(response.error);
      try {
        yield* response.value.body ?? [];
      } catch (thrown) {
        throw new StreamError(requestError(config, thrown));
      }
    },
    remove: (key, timeoutMs) => change({ method: "DELETE", key }, timeoutMs),
  };
};

/**
 * Computes the Content-MD5 header. A bucket with Object Lock refuses an upload without a checksum, and unlike the newer
 * x-amz-checksum headers, this one is understood by every store.
 */
async function computeMd5(config: BucketConfig, body: RereadablePayload): Promise<Result<string, AppError>> {
  const hash = createHash("md5");
  try {
    for await (const chunk of body.read()) {
      if (config.signal?.aborted === true) return err(stoppedError(config));
      hash.update(chunk);
    }
  } catch (thrown) {
    return streamErrorToResult(thrown);
  }
  return ok(hash.digest("base64"));
}

/** Sends a request and returns the body of a successful response. */
async function requestBody(
  config: BucketConfig,
  call: S3Request,
  signal: AbortSignal,
): Promise<Result<Uint8Array, AppError>> {
  const response = await send(config, call, signal);
  const body = response.ok ? await readBody(config, response.value) : response;
  // A web console responds to every request with its page. The header does not tell, because Swift's S3 API sends text/html.
  const isPage = body.ok && /^\s*<(!doctype )?html/i.test(new TextDecoder().decode(body.value.subarray(0, 100)));
  return isPage ? err(explain(config, NOT_S3_ERROR, "it responded with a web page")) : body;
}

async function readBody(config: BucketConfig, response: Response): Promise<Result<Uint8Array, AppError>> {
  try {
    const body = await readResponseBodyCapped(response, { maxBytes: PAGE_BYTES });
    return body === undefined ? err(storeError(config, `the response is larger than ${PAGE_BYTES} bytes`)) : ok(body);
  } catch (thrown) {
    return err(requestError(config, thrown));
  }
}

/**
 * Sends a request and returns a successful response with its body still unread. Every operation is idempotent, so a
 * temporary failure is retried until the attempts are used up or `signal` aborts.
 */
async function send(config: BucketConfig, call: S3Request, signal: AbortSignal): Promise<Result<Response, AppError>> {
  for (let attempt = 1; ; attempt += 1) {
    const response = await sendOnce(config, call, signal);
    if (response.ok) return response;
    const { error, isTemporary, status } = response.error;
    // An earlier attempt may have deleted the object although its response was an error or was lost.
    if (call.method === "DELETE" && attempt > 1 && status === 404) return ok(new Response());
    if (!isTemporary) return err(error);
    const delayMs = RETRY_DELAYS_MS[attempt - 1];
    // The random factor keeps nodes with the same schedule from retrying together.
    if (delayMs !== undefined) await config.clock.sleep(delayMs * (0.5 + Math.random() / 2), signal);
    if (config.signal?.aborted === true) return err(stoppedError(config));
    if (delayMs === undefined || signal.aborted)
      return err(attempt === 1 ? error : { ...error, message: `${error.message} (tried ${attempt} times)` });
  }
}

const STALLED_UPLOAD_HINT =
  "if the server is up and the line is fast enough, the network may drop large packets; set a lower mtu in links";

async function sendOnce(
  config: BucketConfig,
  call: S3Request,
  signal: AbortSignal,
): Promise<Result<Response, FailedAttempt>> {
  const url = urlOf(config, call);
  const proxy = config.proxy && selectProxyUrl(new URL(url), config.proxy);
  try {
    const headers = await signedHeaders(config, call, url);
    // Without a length the body would be sent in chunked encoding, which S3 refuses.
    if (call.body !== undefined) headers.set("content-length", String(call.body.sizeBytes));
    const response = await fetchWithTrust(config.trust, (tls) =>
      fetch(url, {
        ...(config.proxy && { proxy: proxy ?? false }),
        method: call.method,
        headers,
        ...(call.body && { body: call.body.read() }),
        redirect: "manual",
        keepalive: false,
        signal,
        tls,
      }),
    );
    return response.ok ? ok(response) : err(await readFailedResponse(config, url, response));
  } catch (thrown) {
    if (thrown instanceof StreamError) return err({ error: thrown.error, isTemporary: false });
    const error = requestError(config, thrown, proxy);
    const isStalledUpload = error.code === "timeout" && call.body !== undefined;
    return err({
      error: isStalledUpload ? { ...error, hint: STALLED_UPLOAD_HINT } : error,
      isTemporary: isTemporaryException(thrown),
    });
  }
}

async function readFailedResponse(config: BucketConfig, url: string, response: Response): Promise<FailedAttempt> {
  const { status } = response;
  const body = await readBody(config, response);
  const s3Error = body.ok ? errorSchema.safeParse(parseXml(body.value)).data?.Error : undefined;
  // AWS reports a stalled upload as RequestTimeout with status 400.
  const isTemporary = TEMPORARY_STATUSES.has(status) || s3Error?.Code === "RequestTimeout";
  // A proxy that refuses an upload may close the connection before it has sent its whole page.
  const error = body.ok || status === 413 ? describeRefusal(config, url, response, s3Error) : body.error;
  return { error, isTemporary, status };
}

function describeRefusal(
  config: BucketConfig,
  url: string,
  { status, headers }: Response,
  s3Error: z.output<typeof errorSchema>["Error"] | undefined,
): AppError {
  const why = s3Error ? `${s3Error.Code}: ${s3Error.Message}`.slice(0, 200) : `the server returned HTTP ${status}`;
  if (s3Error?.Code === "InvalidObjectState") return explain(config, ARCHIVED_OBJECT_ERROR, why);
  if (status === 413 || s3Error?.Code === "EntityTooLarge") return explain(config, UPLOAD_LIMIT_ERROR, why);
  const location = status >= 300 && status < 400 ? headers.get("location") : null;
  if (location !== null) {
    const target = redactUrl(URL.parse(location, url)?.href ?? "an invalid URL").slice(0, 200);
    return explain(config, appError("s3", `the server redirects to ${target}`, { hint: REDIRECT_HINT }), why);
  }
  // A store gives these statuses an error code. The others also come from a proxy that is in front of a real store.
  const isOtherServer = s3Error === undefined && [400, 404, 405].includes(status);
  return isOtherServer ? explain(config, NOT_S3_ERROR, why) : storeError(config, why);
}

/** Returns true for a dropped connection, and for a proxy that could not open the tunnel for now. */
function isTemporaryException(thrown: unknown): boolean {
  if (!(thrown instanceof Error)) return false;
  if ("status" in thrown) return TEMPORARY_STATUSES.has(Number(thrown.status));
  return "code" in thrown && /ECONNRESET|EPIPE|ConnectionClosed/.test(String(thrown.code));
}

/** The message leaves out the endpoint's query, which may hold a token. */
const storeError = ({ endpoint }: BucketConfig, message: string, code: ErrorCode = "s3"): AppError =>
  appError(code, `${endpoint.replace(/[?#].*/, "")}: ${message}`);

const explain = (config: BucketConfig, known: AppError, evidence: string): AppError => ({
  ...known,
  ...storeError(config, `${known.message} (${evidence})`, known.code),
});

const stoppedError = (config: BucketConfig): AppError => storeError(config, "the request was stopped", "stopped");

const requestError = (config: BucketConfig, thrown: unknown, proxy?: string): AppError =>
  config.signal?.aborted === true ? stoppedError(config) : fetchErrorToAppError(serverUrlOf(config), thrown, proxy);

function serverUrlOf({ endpoint, bucket, addressingStyle }: BucketConfig): URL {
  const url = new URL(endpoint);
  if (addressingStyle === "virtual") url.hostname = `${bucket}.${url.hostname}`;
  return url;
}

/**
 * Builds the request URL with percent-encoding. Stores decode the path and query before checking the signature, and not
 * all of them read `+` as a space.
 */
function urlOf(config: BucketConfig, { key, query = {} }: S3Request): string {
  const url = serverUrlOf(config);
  const bucket = config.addressingStyle === "virtual" ? [] : [config.bucket];
  const path = key?.split("/").map(encodeURIComponent) ?? [];
  url.pathname = [url.pathname.replace(/\/+$/, ""), ...bucket, ...path].join("/");
  url.search = Object.entries(query)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&");
  return url.href;
}

async function signedHeaders(config: BucketConfig, { method, body }: S3Request, url: string): Promise<Headers> {
  const [{ accessKeyId }, region] = [config, resolveS3Region(config)];
  // Without this header the signature would not cover the body, which anyone could then replace over plain http.
  const headers = { "x-amz-content-sha256": body?.sha256 ?? sha256Of(""), ...(body && { "content-md5": body.md5 }) };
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
