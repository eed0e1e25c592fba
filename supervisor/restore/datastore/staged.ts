/**
 * An uploaded backup on the data partition. That is not always the filesystem of the datastore, which may be encrypted or not
 * exist yet. So the file is encrypted with a random key that is held in memory only, and is worthless after a power cut.
 */
import { type Cipheriv, createCipheriv } from "node:crypto";
import { z } from "zod";
import type { ByteStream } from "../../../lib/core/byte-stream.ts";
import { RESTORE_UPLOADS } from "../../../lib/core/paths.ts";
import type { Files } from "../../../lib/core/ports.ts";

/** The file while it is uploaded and planned with. */
export const UPLOADING = `${RESTORE_UPLOADS}/uploading`;
/** The file once a restore has begun with it, where no later upload replaces it. */
export const ACCEPTED = `${RESTORE_UPLOADS}/accepted`;

export const KEY_BYTES = 32;
const AES_BLOCK_BYTES = 16;

export const stagedSchema = z.object({ key: z.hex().length(2 * KEY_BYTES), offset: z.int(), sizeBytes: z.int() });

/** A part of the staged file, with the key in hex. */
export type Staged = Readonly<z.infer<typeof stagedSchema>>;

/**
 * Encrypts or decrypts from `offset` on. Counter mode can begin anywhere. It does not authenticate: damage is found by the
 * manifest's digests and by gzip's checksum.
 */
export function cipherAt(key: string, offset: number): Cipheriv {
  const counter = Buffer.alloc(AES_BLOCK_BYTES);
  counter.writeBigUInt64BE(BigInt(Math.floor(offset / AES_BLOCK_BYTES)), 8);
  const cipher = createCipheriv("aes-256-ctr", Buffer.from(key, "hex"), counter);
  cipher.update(Buffer.alloc(offset % AES_BLOCK_BYTES));
  return cipher;
}

export async function* readStaged(files: Files, path: string, staged: Staged): ByteStream {
  const cipher = cipherAt(staged.key, staged.offset);
  for await (const chunk of files.readChunks(path, staged)) yield cipher.update(chunk);
}
