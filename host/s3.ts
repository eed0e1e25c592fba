/** A bucket of an S3-compatible store, by Bun's own client. Address and key are always given: none comes from the environment. */
import { S3Client } from "bun";

import { type AppError, fail } from "../kit/app-error.ts";
import type { OpenBucket } from "../kit/ports.ts";
import { ok, type Result } from "../kit/result.ts";

const MAX_PAGES = 100;

export const realBucket: OpenBucket = ({ endpoint, region, bucket, accessKeyId, secretAccessKey }) => {
  const client = new S3Client({
    endpoint,
    region: region ?? "us-east-1",
    bucket,
    accessKeyId,
    secretAccessKey: secretAccessKey.reveal(),
  });
  /** The client has no timeout, and can't be interrupted: what is late is left behind. */
  async function ask<T>(timeoutMs: number, work: () => Promise<T>): Promise<Result<T, AppError>> {
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(() => late.reject(new Error(`no answer within ${timeoutMs / 1000} s`)), timeoutMs);
    try {
      return ok(await Promise.race([work(), late.promise]));
    } catch (thrown) {
      const { code, message } = thrown as Partial<NodeJS.ErrnoException>;
      return fail("s3", `${endpoint}: ${[code, message?.slice(0, 200)].filter(Boolean).join(": ")}`);
    } finally {
      clearTimeout(timer);
    }
  }
  return {
    list: (prefix, timeoutMs) =>
      ask(timeoutMs, async () => {
        const found: { key: string; sizeBytes: number }[] = [];
        let next: string | undefined;
        for (let page = 0; page < MAX_PAGES; page += 1) {
          const listed = await client.list({ prefix, ...(next === undefined ? {} : { continuationToken: next }) });
          for (const { key, size = 0 } of listed.contents ?? []) found.push({ key, sizeBytes: size });
          next = listed.nextContinuationToken;
          if (listed.isTruncated !== true || next === undefined) return found;
        }
        throw new Error(`its list has more than ${MAX_PAGES} pages`);
      }),
    put: (key, bytes, timeoutMs) => ask(timeoutMs, async () => void (await client.write(key, bytes))),
    get: (key, timeoutMs) => ask(timeoutMs, () => client.file(key).bytes()),
    remove: (key, timeoutMs) => ask(timeoutMs, () => client.delete(key)),
  };
};
