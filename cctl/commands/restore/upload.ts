/** Decrypts a backup file on the operator's machine and uploads it to a node. */
import { createHash } from "node:crypto";
import { decryptAgeStream } from "../../../lib/archive/age.ts";
import { decryptAndValidateBackup, prefixErrorWithFileName } from "../../../lib/archive/archive.ts";
import type { BackupManifest } from "../../../lib/archive/model.ts";
import { rechunkStream } from "../../../lib/archive/stream.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type ByteStream, streamErrorToResult } from "../../../lib/core/byte-stream.ts";
import { err, ok, type Result } from "../../../lib/core/result.ts";
import { readBackupKey } from "../../cli/backup-key.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";

/** Each chunk is copied several times on its way. With 4 MiB, cctl peaks at over 200 MiB. */
const CHUNK_BYTES = 1024 * 1024;

/**
 * Verifies the backup file and returns a stream that decrypts it again; the key never leaves this machine. A pipe can
 * be read only once, so only the node verifies its content. The node also decides whether the backup is too new.
 */
export async function verifyAndDecrypt(
  context: CctlContext,
  file: string,
  readKey: (context: CctlContext) => ReturnType<typeof readBackupKey> = readBackupKey,
): Promise<Result<{ readonly plaintext: ByteStream; readonly manifest: BackupManifest | undefined }, AppError>> {
  const { files } = context;
  const found = await files.stat(file);
  if (!found.ok) return found;
  if (found.value === null) return fail("ENOENT", `backup file not found: ${file}`);
  const key = await readKey(context);
  if (!key.ok) return key;
  const isPipe = found.value.kind === "other";
  const opened = isPipe
    ? undefined
    : await decryptAndValidateBackup({ name: file, chunks: files.readChunks(file) }, key.value);
  if (opened?.ok === false) return opened;
  return ok({ plaintext: decryptAgeStream(files.readChunks(file), key.value), manifest: opened?.value.manifest });
}

/** Uploads the decrypted backup and returns its SHA-256. */
export async function uploadBackup(
  client: NodeClient,
  file: string,
  plaintext: ByteStream,
): Promise<Result<string, AppError>> {
  const hash = createHash("sha256");
  let offset = 0;
  try {
    for await (const chunk of rechunkStream(plaintext, CHUNK_BYTES)) {
      const sent = await client.put(`/v1/restore/backup?offset=${offset}`, chunk);
      if (!sent.ok) return sent;
      hash.update(chunk);
      offset += chunk.length;
    }
  } catch (thrown) {
    return err(prefixErrorWithFileName(file, streamErrorToResult(thrown).error));
  }
  return ok(hash.digest("hex"));
}
