/** Finds data that a bucket's lifecycle rule has archived. A backup reads no old data, so it would go on succeeding. */
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { streamErrorToResult } from "../../lib/core/byte-stream.ts";
import type { S3BucketClient } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { REMOTE_BACKUP_REQUEST_TIMEOUT_MS as TIMEOUT_MS } from "../backup/model.ts";

/**
 * Reads the start of one object of each storage class, because a class's name does not tell whether it can be read:
 * `ARCHIVE` can at Google, and cannot at Tencent. restic names its files by their hash, so one page is a fair sample.
 */
export async function checkNotArchived(bucket: S3BucketClient, prefix: string): Promise<Result<void, AppError>> {
  const listed = await bucket.list(prefix, TIMEOUT_MS, { isFirstPageEnough: true });
  if (!listed.ok) return listed;
  // Some stores archive an object without changing its class. They start with the oldest, and leave small ones alone.
  const candidates = listed.value.toSorted(
    (a, b) => Number(isSmall(a)) - Number(isSmall(b)) || (a.modifiedAt ?? "").localeCompare(b.modifiedAt ?? ""),
  );
  for (const [first] of Map.groupBy(candidates, ({ storageClass }) => storageClass).values()) {
    const read = first === undefined ? ok(undefined) : await readStart(bucket, first.key);
    if (read.ok) continue;
    const { code } = read.error;
    const message = code === "archived" ? "the copies cannot be restored" : "failed to read the stored data";
    return err(appError(code, message, { cause: read.error }));
  }
  return ok(undefined);
}

const isSmall = ({ sizeBytes }: { readonly sizeBytes: number }): boolean => sizeBytes < 128 * 1024;

async function readStart(bucket: S3BucketClient, key: string): Promise<Result<void, AppError>> {
  try {
    for await (const _ of bucket.get(key, TIMEOUT_MS)) break;
    return ok(undefined);
  } catch (thrown) {
    return streamErrorToResult(thrown);
  }
}
