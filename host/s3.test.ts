import { afterAll, expect, test } from "bun:test";
import { Secret } from "../kit/secret.ts";
import { S3_KEY, startS3 } from "../test/support/s3-server.ts";
import { realBucket } from "./s3.ts";

const s3 = startS3();
afterAll(() => s3.close());
const bucketOf = (bucket: string) =>
  realBucket({
    endpoint: s3.endpoint,
    bucket,
    accessKeyId: S3_KEY.id,
    secretAccessKey: new Secret("s", S3_KEY.secret),
  });

test("a large object comes back whole", async () => {
  const bytes = Buffer.alloc(12 * 1024 * 1024, "backup");
  expect(await bucketOf("shop").put("a/big", bytes, 60_000)).toMatchObject({ ok: true });
  const back = await bucketOf("shop").get("a/big", bytes.length, 60_000);
  expect(back.ok && bytes.equals(back.value)).toBe(true);
}, 60_000);

test("an answer without end does not fill the memory", async () => {
  s3.objects.set("a/swollen", new Uint8Array(1_001));
  expect(await bucketOf("shop").get("a/swollen", 1_000, 60_000)).toMatchObject({
    error: { message: expect.stringContaining("larger than 1000 bytes") },
  });
});

test("a store's refusal is told by its name, and one that never answers is given up", async () => {
  expect(await bucketOf("other").list("", 60_000)).toMatchObject({
    error: { message: expect.stringContaining("NoSuchBucket") },
  });
  s3.fault = "hangs";
  expect(await bucketOf("shop").list("", 50)).toMatchObject({
    error: { message: expect.stringContaining("did not answer in time") },
  });
});
