import { afterAll, expect, test } from "bun:test";
import { payloadFromBytes } from "../archive/archive.ts";
import { collectStream } from "../archive/stream.ts";
import { Secret } from "../core/secret.ts";
import { TEST_S3_CREDENTIALS, startFakeS3Server } from "../../test/support/s3-server.ts";
import { openS3Bucket } from "./s3.ts";

const s3 = startFakeS3Server();
afterAll(() => s3.close());
const bucketOf = (bucket: string) =>
  openS3Bucket({
    endpoint: s3.endpoint,
    bucket,
    accessKeyId: TEST_S3_CREDENTIALS.id,
    secretAccessKey: new Secret("s", TEST_S3_CREDENTIALS.secret),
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
  s3.fault = "hangs";
  expect(await bucketOf("shop").list("", 50)).toMatchObject({
    error: { message: expect.stringContaining("timed out") },
  });
});
