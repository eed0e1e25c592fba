/** Streams a stored backup as the body of an HTTP response. */
import { backupTooLargeFailure } from "../../lib/archive/archive.ts";
import { MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { ByteReader } from "../../lib/archive/stream.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { type SizedStream, StreamError, streamErrorToResult } from "../../lib/core/byte-stream.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { BackupDestination } from "./model.ts";

/**
 * Waits for the first chunk before returning, because a failure after the response has started can only be reported by
 * closing the connection. The stream fails if its length differs from the listed size.
 */
export async function openBackupDownload(
  destination: BackupDestination,
  { name, sizeBytes }: { readonly name: string; readonly sizeBytes: number },
): Promise<Result<SizedStream, AppError>> {
  if (sizeBytes > MAX_BACKUP_BYTES) return backupTooLargeFailure(sizeBytes);
  const reader = new ByteReader(destination.get(name, sizeBytes));
  const started = await reader.isAtEnd().then(ok, streamErrorToResult);
  if (!started.ok) return started;
  // A generator would not close the reader if it were cancelled before its first chunk.
  const iterator: AsyncIterator<Uint8Array> = {
    async next() {
      const value = await reader.take(Number.POSITIVE_INFINITY);
      const done = value.length === 0;
      if (done ? reader.position === sizeBytes : reader.position <= sizeBytes) return { done, value };
      await reader.close();
      throw new StreamError(
        appError("backup-unread", `the size of backup ${name} differs from the listed ${sizeBytes} bytes`),
      );
    },
    return: async () => ({ done: true, value: await reader.close() }),
  };
  return ok({ sizeBytes, chunks: { [Symbol.asyncIterator]: () => iterator } });
}
