/** Finds data that a bucket's lifecycle rule has archived. A backup reads no old data, so it would go on succeeding. */
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { streamErrorToResult } from "../../lib/core/byte-stream.ts";
import type { RandomSource, S3BucketClient, S3Object } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { REMOTE_BACKUP_REQUEST_TIMEOUT_MS as TIMEOUT_MS } from "../backup/model.ts";

/**
 * Reads the start of some objects of each storage class, because a class's name does not tell whether it can be read:
 * `ARCHIVE` can at Google, and cannot at Tencent. restic names its files by their hash, so one page is a fair sample.
 */
export async function checkNotArchived(
  bucket: Pick<S3BucketClient, "list" | "get">,
  prefix: string,
  random: Pick<RandomSource, "bytes">,
): Promise<Result<void, AppError>> {
  const listed = await bucket.list(prefix, TIMEOUT_MS, { isFirstPageEnough: true });
  if (!listed.ok) return listed;
  const classes = [...Map.groupBy(listed.value, ({ storageClass }) => storageClass).values()];
  for (const { key } of classes.flatMap((objects) => selectSample(objects, random))) {
    const read = await readStart(bucket, key);
    if (read.ok) continue;
    const { code } = read.error;
    const message = code === "archived" ? "the copies cannot be restored" : "failed to read the stored data";
    return err(appError(code, message, { cause: read.error }));
  }
  return ok(undefined);
}

/**
 * Some stores archive an object without changing its class, and leave small ones alone. Those that go by its age start
 * with the oldest. Those that go by its last read never archive an object that every run reads, so another one is drawn.
 */
function selectSample(objects: readonly S3Object[], random: Pick<RandomSource, "bytes">): readonly S3Object[] {
  const large = objects.filter(({ sizeBytes }) => sizeBytes >= 128 * 1024);
  const [oldest, ...others] = (large.length > 0 ? large : objects).toSorted((a, b) =>
    (a.modifiedAt ?? "").localeCompare(b.modifiedAt ?? ""),
  );
  const drawn = others[Buffer.from(random.bytes(4)).readUInt32BE() % others.length];
  return [oldest, drawn].filter((object) => object !== undefined);
}

async function readStart(bucket: Pick<S3BucketClient, "get">, key: string): Promise<Result<void, AppError>> {
  try {
    for await (const _ of bucket.get(key, TIMEOUT_MS)) break;
    return ok(undefined);
  } catch (thrown) {
    return streamErrorToResult(thrown);
  }
}
