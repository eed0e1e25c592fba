/**
 * Provides ChaCha20-Poly1305 using the runtime's native implementation. Bun has it only in WebCrypto, and Node 22 only
 * in node:crypto.
 */
import { createCipheriv, createDecipheriv, getCiphers } from "node:crypto";

export const TAG_BYTES = 16;

export type Direction = "encrypt" | "decrypt";

/**
 * Encrypts or decrypts one chunk. An encrypted chunk ends with its authentication tag. Returns undefined if
 * authentication fails.
 */
export type Cipher = (iv: Buffer<ArrayBuffer>, chunk: Uint8Array<ArrayBuffer>) => Promise<Uint8Array | undefined>;

export async function chacha(direction: Direction, key: ArrayBuffer): Promise<Cipher> {
  const run = getCiphers().includes(NODE_CIPHER_NAME)
    ? createNodeCipher(direction, Buffer.from(key))
    : await createWebCryptoCipher(direction, key);
  return direction === "encrypt" ? run : (iv, chunk) => run(iv, chunk).catch(() => undefined);
}

async function createWebCryptoCipher(direction: Direction, raw: ArrayBuffer): Promise<Cipher> {
  const name = "ChaCha20-Poly1305";
  const key = await crypto.subtle.importKey("raw-secret" as "raw", raw, name, false, [direction]);
  return async (iv, chunk) => new Uint8Array(await crypto.subtle[direction]({ name, iv }, key, chunk));
}

const NODE_CIPHER_NAME = "chacha20-poly1305";

const createNodeCipher =
  (direction: Direction, key: Buffer): Cipher =>
  async (iv, chunk) => {
    if (direction === "encrypt") {
      const cipher = createCipheriv(NODE_CIPHER_NAME, key, iv, { authTagLength: TAG_BYTES });
      return Buffer.concat([cipher.update(chunk), cipher.final(), cipher.getAuthTag()]);
    }
    const cipher = createDecipheriv(NODE_CIPHER_NAME, key, iv, { authTagLength: TAG_BYTES });
    cipher.setAuthTag(chunk.subarray(-TAG_BYTES));
    return Buffer.concat([cipher.update(chunk.subarray(0, -TAG_BYTES)), cipher.final()]);
  };
