/** Decrypts a backup file on the operator's machine and uploads it to a node. */
import { createHash } from "node:crypto";
import { decryptAgeStream } from "../../../lib/archive/age.ts";
import { decryptAndValidateBackup, prefixErrorWithFileName, readBackupManifest } from "../../../lib/archive/archive.ts";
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

interface OpenedBackup {
  readonly plaintext: ByteStream;
  readonly manifest: BackupManifest;
  /** Absent for a backup from a pipe. */
  readonly document?: string;
}

/**
 * Verifies the backup file and returns a stream that decrypts it again; the key never leaves this machine. A pipe can
 * be read only once, so only the node verifies its content. The node also decides whether the backup is too new.
 */
export async function verifyAndDecrypt(
  context: CctlContext,
  file: string,
  readKey: (context: CctlContext) => ReturnType<typeof readBackupKey> = readBackupKey,
): Promise<Result<OpenedBackup, AppError>> {
  const { files } = context;
  const found = await files.stat(file);
  if (!found.ok) return found;
  if (found.value === null) return fail("ENOENT", `backup file not found: ${file}`);
  const key = await readKey(context);
  if (!key.ok) return key;
  const decrypt = (): ByteStream => decryptAgeStream(files.readChunks(file), key.value);
  if (found.value.kind === "other") return openPipedBackup(file, decrypt());
  const opened = await decryptAndValidateBackup({ name: file, chunks: files.readChunks(file) }, key.value);
  if (!opened.ok) return opened;
  return ok({ plaintext: decrypt(), manifest: opened.value.manifest, document: opened.value.document });
}

/** The manifest comes first, so only the chunks that hold it are kept for the upload. */
async function openPipedBackup(file: string, plaintext: ByteStream): Promise<Result<OpenedBackup, AppError>> {
  const source = plaintext[Symbol.asyncIterator]();
  const head: Uint8Array[] = [];
  async function* readHead(): ByteStream {
    for (let next = await source.next(); next.done !== true; next = await source.next()) {
      head.push(next.value);
      yield next.value;
    }
  }
  async function* readAll(): ByteStream {
    yield* head;
    yield* { [Symbol.asyncIterator]: () => source };
  }
  const manifest = await readBackupManifest(readHead());
  if (manifest.ok) return ok({ plaintext: readAll(), manifest: manifest.value });
  await source.return?.();
  return err(prefixErrorWithFileName(file, manifest.error));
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
