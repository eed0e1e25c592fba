/**
 * Stores an uploaded backup on the data partition. The datastore's own filesystem may be a different one that is
 * encrypted or does not exist yet. The file is therefore encrypted with a random key held only in memory, so it is
 * unreadable after a power loss.
 */
import { type Cipheriv, createCipheriv } from "node:crypto";
import { z } from "zod";
import type { ByteStream } from "../../../lib/core/byte-stream.ts";
import { RESTORE_UPLOAD_DIRECTORY } from "../../../lib/core/paths.ts";
import type { Files } from "../../../lib/core/ports.ts";

/** The path of an uploaded backup during the upload and while the restore is being planned. */
export const PARTIAL_BACKUP_UPLOAD_PATH = `${RESTORE_UPLOAD_DIRECTORY}/uploading`;
/** The path of an uploaded backup once its restore has started, where a later upload cannot replace it. */
export const ACCEPTED_BACKUP_PATH = `${RESTORE_UPLOAD_DIRECTORY}/accepted`;

export const STAGED_BACKUP_KEY_BYTES = 32;
const AES_BLOCK_BYTES = 16;

export const stagedBackupRangeSchema = z.object({
  key: z.hex().length(2 * STAGED_BACKUP_KEY_BYTES),
  offset: z.int(),
  sizeBytes: z.int(),
});

/** A byte range of the staged backup file, with the file's decryption key in hex. */
export type StagedBackupRange = Readonly<z.infer<typeof stagedBackupRangeSchema>>;

/**
 * Returns a cipher that encrypts or decrypts from `offset` onwards, which counter mode allows. Counter mode does not
 * authenticate, so corruption is detected by the manifest's digests and by gzip's checksum.
 */
export function createStagedBackupCipher(key: string, offset: number): Cipheriv {
  const counter = Buffer.alloc(AES_BLOCK_BYTES);
  counter.writeBigUInt64BE(BigInt(Math.floor(offset / AES_BLOCK_BYTES)), 8);
  const cipher = createCipheriv("aes-256-ctr", Buffer.from(key, "hex"), counter);
  cipher.update(Buffer.alloc(offset % AES_BLOCK_BYTES));
  return cipher;
}

export async function* readStagedBackupRange(files: Files, path: string, staged: StagedBackupRange): ByteStream {
  const cipher = createStagedBackupCipher(staged.key, staged.offset);
  for await (const chunk of files.readChunks(path, staged)) yield cipher.update(chunk);
}
