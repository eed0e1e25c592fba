import { afterAll, beforeEach, expect, test } from "bun:test";
import { payloadFromBytes } from "../archive/archive.ts";
import { collectStream } from "../archive/stream.ts";
import { formatErrorOnOneLine } from "../core/app-error.ts";
import type { S3BucketOpener } from "../core/ports.ts";
import { Secret } from "../core/secret.ts";
import { startForwardProxy } from "../../test/support/forward-proxy.ts";
import { TEST_S3_CREDENTIALS, startFakeS3Server } from "../../test/support/s3-server.ts";
import { realClock } from "./clock.ts";
import { openS3Bucket } from "./s3.ts";

const s3 = startFakeS3Server();
afterAll(() => s3.close());
const pausesMs: number[] = [];
beforeEach(() => {
  s3.fault = undefined;
  s3.refusals.length = 0;
  pausesMs.length = 0;
});
const bucketOf = (bucket: string, more: Partial<Parameters<S3BucketOpener>[0]> = {}) =>
  openS3Bucket({
    endpoint: s3.endpoint,
    bucket,
    accessKeyId: TEST_S3_CREDENTIALS.id,
    secretAccessKey: new Secret("s", TEST_S3_CREDENTIALS.secret),
    clock: { sleep: async (ms) => void pausesMs.push(ms) },
    ...more,
  });

test("a large object is read back intact", async () => {
  const bytes = Buffer.alloc(12 * 1024 * 1024, "backup");
  expect(await bucketOf("shop").put("a/big", payloadFromBytes(bytes), 60_000)).toMatchObject({ ok: true });
  expect(bytes.equals(await collectStream(bucketOf("shop").get("a/big", 60_000)))).toBe(true);
}, 60_000);

test("a missing object fails the stream with the store's reason", async () => {
  await expect(collectStream(bucketOf("shop").get("a/none", 60_000))).rejects.toThrow("NoSuchKey");
});

test("reports the store's error code, and times out if the store never responds", async () => {
  expect(await bucketOf("other").list("", 60_000)).toMatchObject({
    error: { message: expect.stringContaining("NoSuchBucket") },
  });
  // The abandoned request may arrive late, and must not use up a refusal of the next test.
  const hanging = startFakeS3Server();
  hanging.fault = "hangs";
  const listed = await bucketOf("shop", { endpoint: hanging.endpoint }).list("", 50);
  const stored = await bucketOf("shop", { endpoint: hanging.endpoint }).put("a/b", SMALL, 500);
  await hanging.close();
  expect(stored).toMatchObject({ error: { code: "timeout", hint: expect.stringContaining("mtu") } });
  expect(listed).toMatchObject({ error: { message: expect.stringContaining("timed out") } });
});

const SMALL = payloadFromBytes(Buffer.from("backup"));
const refuseNext = (count: number): number => s3.refusals.push(...Array(count).fill([503, "SlowDown"]));

test.each([
  [500, "InternalError"],
  [502, "BadGateway"],
  [503, "SlowDown"],
  [504, "GatewayTimeout"],
  [429, "TooManyRequests"],
  [400, "RequestTimeout"],
])("retries every operation after %d %s", async (status, code) => {
  const refusingOnce = () => (s3.refusals.push([status, code]), bucketOf("shop"));
  expect(await refusingOnce().put("b/k", SMALL, 60_000)).toMatchObject({ ok: true });
  expect(await refusingOnce().list("b/", 60_000)).toMatchObject({ value: [{ key: "b/k" }] });
  expect(String(await collectStream(refusingOnce().get("b/k", 60_000)))).toBe("backup");
  expect(await refusingOnce().remove("b/k", 60_000)).toMatchObject({ ok: true });
  expect(pausesMs).toHaveLength(4);
});

test("retries a large upload from its start after an early refusal or a dropped connection", async () => {
  const bytes = Buffer.alloc(24 * 1024 * 1024, "large");
  let openReads = 0;
  async function* read() {
    openReads += 1;
    try {
      for (let at = 0; at < bytes.length; at += 65_536) yield bytes.subarray(at, at + 65_536);
    } finally {
      openReads -= 1;
    }
  }
  const via = await startForwardProxy(Number(new URL(s3.endpoint).port));
  const outcomes = ["drop" as const, 503];
  via.intercept = () => outcomes.shift();
  refuseNext(1);
  const proxy = { http: new Secret("proxy", via.url), exceptions: [] };
  const bucket = bucketOf("shop", { endpoint: "http://s3.test", proxy });
  const put = await bucket.put("c/k", { ...payloadFromBytes(bytes), read }, 60_000).finally(via.close);
  expect([put.ok, via.requests.length, openReads]).toEqual([true, 4, 0]);
  expect(bytes.equals(s3.objects.get("c/k") ?? new Uint8Array())).toBe(true);
}, 60_000);

test("pauses longer after each failure, and gives up with the store's reason", async () => {
  refuseNext(9);
  expect(await bucketOf("shop").put("k", SMALL, 60_000)).toMatchObject({
    error: { message: `${s3.endpoint}: SlowDown: the store says no (tried 6 times)` },
  });
  expect(pausesMs).toHaveLength(5);
  expect(pausesMs).toEqual(pausesMs.toSorted((a, b) => a - b));
});

test("does not retry a permanent refusal, and keeps the endpoint's query out of the error", async () => {
  s3.refusals.push([403, "AccessDenied"]);
  expect(await bucketOf("shop", { endpoint: `${s3.endpoint}?token=s3cret` }).put("k", SMALL, 60_000)).toMatchObject({
    error: { message: `${s3.endpoint}: AccessDenied: the store says no` },
  });
  expect(pausesMs).toEqual([]);
});

test("an abort ends a pause, and no further request is sent", async () => {
  const stop = new AbortController();
  function sleep(_: number, signal?: AbortSignal): Promise<void> {
    const sleeping = realClock.sleep(3_600_000, signal);
    stop.abort();
    return sleeping;
  }
  refuseNext(2);
  const put = await bucketOf("shop", { clock: { sleep }, signal: stop.signal }).put("k", SMALL, 3_600_000);
  expect([put, s3.refusals.length]).toMatchObject([{ error: { code: "stopped" } }, 1]);
});

test("an abort ends a request that gets no response", async () => {
  s3.fault = "hangs";
  const listed = await bucketOf("shop", { signal: AbortSignal.timeout(50) }).list("", 3_600_000);
  expect(listed).toMatchObject({ error: { code: "stopped" } });
});

const page = (status: number, headers = {}) => new Response("<!DOCTYPE html><html></html>", { status, headers });

test.each([
  ["an upload limit", () => page(413), /size limit .*HTTP 413.*client_max_body_size/],
  ["a web console", () => page(200), /not an S3 API .*web page.*port/],
  ["another web server", () => page(405), /not an S3 API .*HTTP 405/],
  ["a proxy whose store is down", () => page(502), /:\d+: the server returned HTTP 502 \(tried 6 times\)$/],
  [
    "a redirect, without its secrets",
    () => page(301, { location: "https://ann:hunter2@store.example.net/login?token=hunter2" }),
    /redirects to https:\/\/store\.example\.net\/login \(/,
  ],
])("names %s", async (_, fetch, message) => {
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  const put = await bucketOf("shop", { endpoint: server.url.origin }).put("a", payloadFromBytes(Buffer.of(1)), 60_000);
  expect(put.ok || formatErrorOnOneLine(put.error)).toMatch(message);
});
