/**
 * Encrypts and decrypts streams in the age format (c2sp.org/age). The age library handles the keys and the header. Its
 * cipher is pure JavaScript, so the payload uses the runtime's native cipher instead (docs/adr/0602-backups.md). A
 * custom header stanza, which other programs ignore, records the payload length so that a truncated file can be told
 * from a modified one.
 */
import { hkdfSync } from "node:crypto";

import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient, Stanza } from "age-encryption";
import { AGE_IDENTITY_PREFIX, findAgeIdentityProblem } from "../../config/values/age-key.ts";
import { type AppError, fail } from "../core/app-error.ts";
import { type ByteStream, type SizedStream, StreamError } from "../core/byte-stream.ts";
import { ok, type Result } from "../core/result.ts";
import { Secret } from "../core/secret.ts";
import { ByteReader } from "./stream.ts";

/**
 * A key that decrypts an age file: either the text of an operator's key file, or the per-file key, which only the
 * encrypting process has.
 */
export type AgeDecryptionKey = Secret | { readonly fileKey: Uint8Array };

const INTRO = "age-encryption.org/v1\n";
const LENGTH_STANZA = "corium/length";
const MAX_HEADER_BYTES = 64 * 1024;
const NONCE_BYTES = 16;
const CHUNK_BYTES = 64 * 1024;
const POLY1305_TAG_BYTES = 16;
/**
 * WebCrypto runs on other threads. Chunks are batched because awaiting each one separately would cost more than the
 * cipher itself.
 */
const CHUNKS_PER_BATCH = 8;

/** Generates a private key and returns it as a key file in the format of `age-keygen`. */
export async function generateAgeIdentity(): Promise<Secret> {
  const identity = await generateX25519Identity();
  return new Secret("backup key", `# public key: ${await identityToRecipient(identity)}\n${identity}\n`);
}

/** In a key of the right length, punctuation counts as a mistyped character and not as the end of the key. */
const IDENTITY_LINE = /^["']?(AGE-SECRET-KEY-1(?:\S{57}\w\b|\w+))/;

/**
 * Extracts the private keys from a key file. A key pasted from a password manager or an editor may be indented, be
 * quoted or follow a byte order mark, and one typed by hand may be in lower case.
 */
function parseIdentities(keyFile: Secret): Result<readonly string[], AppError> {
  const text = keyFile.reveal();
  const identities: string[] = [];
  for (const [at, line] of text.split("\n").entries()) {
    const identity = IDENTITY_LINE.exec(line.trim().toUpperCase())?.[1];
    if (identity === undefined) continue;
    const problem = findAgeIdentityProblem(identity);
    if (problem !== undefined) {
      return fail("backup-key", `the age private key on line ${at + 1} of ${keyFile.field} is invalid: ${problem}`, {
        hint: `compare the key with your copy; after ${AGE_IDENTITY_PREFIX} it never contains 1, B, I or O`,
      });
    }
    identities.push(identity);
  }
  if (identities.length > 0) return ok(identities);
  return fail("backup-key", `${keyFile.field} does not contain an age private key: ${describeKeylessFile(text)}`);
}

function describeKeylessFile(text: string): string {
  if (text.startsWith(INTRO) || text.includes("BEGIN AGE ENCRYPTED FILE"))
    return "the file is encrypted; if it is your key file, decrypt it with `age --decrypt`";
  if (text.includes("ENC[AES256_GCM,")) return "the file is still encrypted with SOPS; decrypt it with `sops -d`";
  const similarAt = text.split("\n").findIndex((line) => /^\S{16}\w{58}$/.test(line.trim()));
  if (similarAt >= 0)
    return `line ${similarAt + 1} looks like one, but its first 16 characters are not ${AGE_IDENTITY_PREFIX}`;
  const publicKeyNote = /^\s*age1/m.test(text) ? "; age1… is the public key, which cannot decrypt" : "";
  return `no line starts with ${AGE_IDENTITY_PREFIX}${publicKeyNote}`;
}

/** Returns the public keys (`age1…`) of the private keys in a key file. */
export async function deriveAgeRecipients(keyFile: Secret): Promise<Result<readonly string[], AppError>> {
  const identities = parseIdentities(keyFile);
  if (!identities.ok) return identities;
  return Promise.all(identities.value.map(identityToRecipient)).then(ok, () =>
    fail("backup-key", `${keyFile.field} does not contain a valid age private key`),
  );
}

export async function encryptAgeStream(
  plain: SizedStream,
  recipients: readonly string[],
): Promise<Result<SizedStream & { readonly opener: AgeDecryptionKey }, AppError>> {
  const chunks = Math.max(1, Math.ceil(plain.sizeBytes / CHUNK_BYTES));
  const payloadBytes = plain.sizeBytes + chunks * POLY1305_TAG_BYTES;
  const encrypter = new Encrypter();
  let fileKey: Uint8Array = new Uint8Array();
  let empty: Uint8Array;
  try {
    for (const recipient of recipients) encrypter.addRecipient(recipient);
    encrypter.addRecipient({
      wrapFileKey(key) {
        fileKey = key;
        return [new Stanza([LENGTH_STANZA, String(payloadBytes)], new Uint8Array())];
      },
    });
    empty = await encrypter.encrypt("");
  } catch {
    return fail("backup-key", "a backup recipient is not a valid age public key");
  }
  // An encrypted empty file consists of the header, the nonce and one authentication tag.
  const head = empty.subarray(0, -POLY1305_TAG_BYTES);
  async function* sealed(): ByteStream {
    const reader = new ByteReader(plain.chunks);
    try {
      yield head;
      for await (const batch of runCipher("encrypt", { fileKey, nonce: head.subarray(-NONCE_BYTES) }, reader)) {
        if (typeof batch !== "number") yield batch;
      }
    } finally {
      await reader.close();
    }
  }
  return ok({ sizeBytes: head.length + payloadBytes, chunks: sealed(), opener: { fileKey } });
}

/**
 * Yields only authenticated data, but the file is known to be complete only when the stream has ended. The stream fails
 * with `backup-foreign`, `backup-cut`, `backup-changed` or `backup-key`. The caller must put the file name in front of
 * the error message.
 */
export async function* decryptAgeStream(file: ByteStream, decryptionKey: AgeDecryptionKey): ByteStream {
  const reader = new ByteReader(file);
  try {
    const head = await readHead(reader, decryptionKey);
    if (!head.ok) throw new StreamError(head.error);
    const { statedBytes } = head.value;
    for await (const batch of runCipher("decrypt", head.value, reader)) {
      if (typeof batch !== "number") yield batch;
      else throw new StreamError((await explainBadChunk(reader, batch, statedBytes)).error);
    }
  } finally {
    await reader.close();
  }
}

interface PayloadKey {
  readonly fileKey: Uint8Array;
  readonly nonce: Uint8Array;
}

/**
 * Reads the age header and leaves the reader at the start of the payload. `statedBytes` is the total file length
 * according to the header.
 */
async function readHead(
  reader: ByteReader,
  decryptionKey: AgeDecryptionKey,
): Promise<Result<PayloadKey & { readonly statedBytes: number | undefined }, AppError>> {
  const bytes = await reader.read(MAX_HEADER_BYTES);
  const start = Buffer.from(bytes).toString("latin1");
  if (!INTRO.startsWith(start.slice(0, INTRO.length))) {
    return fail("backup-foreign", "is not a backup: it does not start with an age header");
  }
  const header = /^[^]*?\n--- [^\n]*\n/.exec(start)?.[0];
  if (header === undefined)
    return /^[\n -~]*$/.test(start) ? truncatedFailure("in its header") : modifiedFailure("in its header");
  const fileKey = await unwrapFileKey(bytes.subarray(0, header.length), decryptionKey);
  if (!fileKey.ok) return fileKey;
  reader.unread(bytes.subarray(header.length));
  const nonce = await reader.read(NONCE_BYTES);
  const stated = new RegExp(`^-> ${LENGTH_STANZA} (\\d+)$`, "m").exec(header)?.[1];
  const statedBytes = stated === undefined ? undefined : header.length + NONCE_BYTES + Number(stated);
  return ok({ fileKey: fileKey.value, nonce, statedBytes });
}

/**
 * Determines whether a chunk failed authentication because the file was truncated, extended or modified. All three look
 * the same to the cipher.
 */
async function explainBadChunk(reader: ByteReader, offset: number, statedBytes: number | undefined) {
  const where = `in the 64 KiB block starting at byte ${offset}`;
  // A backup that was re-encrypted with another program has no length stanza.
  if (statedBytes === undefined) return modifiedFailure(`or truncated ${where}`);
  if (reader.position > statedBytes || (reader.position === statedBytes && !(await reader.isAtEnd()))) {
    return modifiedFailure(`by extra data after its expected end at byte ${statedBytes}`);
  }
  const isShort = reader.position < statedBytes && (await reader.isAtEnd());
  return isShort ? truncatedFailure(`after ${reader.position} of its ${statedBytes} bytes`) : modifiedFailure(where);
}

const USE_ANOTHER_COPY_HINT = { hint: "use another copy of this backup, or an earlier backup" };
const truncatedFailure = (where: string) => fail("backup-cut", `is truncated ${where}`, USE_ANOTHER_COPY_HINT);
const modifiedFailure = (where: string) => fail("backup-changed", `was modified ${where}`, USE_ANOTHER_COPY_HINT);

async function unwrapFileKey(
  header: Uint8Array,
  decryptionKey: AgeDecryptionKey,
): Promise<Result<Uint8Array, AppError>> {
  const decrypter = new Decrypter();
  let isWrongKey = false;
  if (decryptionKey instanceof Secret) {
    const usable = await deriveAgeRecipients(decryptionKey);
    const identities = usable.ok ? parseIdentities(decryptionKey) : usable;
    if (!identities.ok) return fail("backup-key", "cannot be decrypted", { cause: identities.error });
    for (const identity of identities.value) decrypter.addIdentity(identity);
  }
  // The library tries this last identity only if none of the earlier keys matched.
  decrypter.addIdentity({
    unwrapFileKey() {
      isWrongKey = decryptionKey instanceof Secret;
      return decryptionKey instanceof Secret ? null : decryptionKey.fileKey;
    },
  });
  try {
    return ok(await decrypter.decryptHeader(header));
  } catch {
    if (!isWrongKey) return modifiedFailure("in its header");
    return fail("backup-key", "was not encrypted for this key", {
      hint: "use the key of an operator that the backup was encrypted for; if this is such a key, the file's header is corrupt",
    });
  }
}

/**
 * Yields the cipher's output in batches. If a chunk fails authentication, yields its byte offset as a number and ends
 * the stream.
 */
async function* runCipher(
  direction: "encrypt" | "decrypt",
  { fileKey, nonce }: PayloadKey,
  reader: ByteReader,
): AsyncIterable<Uint8Array | number> {
  const name = "ChaCha20-Poly1305";
  const secret = hkdfSync("sha256", fileKey, nonce, "payload", 32);
  const key = await crypto.subtle.importKey("raw-secret" as "raw", secret, name, false, [direction]);
  const cipher = (iv: Buffer<ArrayBuffer>, chunk: Uint8Array<ArrayBuffer>): Promise<Uint8Array | undefined> => {
    const output = crypto.subtle[direction]({ name, iv }, key, chunk).then((bytes) => new Uint8Array(bytes));
    return direction === "encrypt" ? output : output.catch(() => undefined);
  };
  const step = direction === "encrypt" ? CHUNK_BYTES : CHUNK_BYTES + POLY1305_TAG_BYTES;
  for (let count = 0, isLast = false; !isLast;) {
    const start = reader.position;
    const chunks: [Buffer<ArrayBuffer>, Uint8Array<ArrayBuffer>][] = [];
    for (; chunks.length < CHUNKS_PER_BATCH && !isLast; count += 1) {
      const chunk = (await reader.read(step)) as Uint8Array<ArrayBuffer>;
      isLast = await reader.isAtEnd();
      // Eleven bytes count the chunks, and the twelfth marks the last one.
      const iv = Buffer.alloc(12);
      iv.writeUInt32BE(count, 7);
      iv[11] = isLast ? 1 : 0;
      chunks.push([iv, chunk]);
    }
    const done = await Promise.all(chunks.map(([iv, chunk]) => cipher(iv, chunk)));
    if (done.every((chunk) => chunk !== undefined)) yield Buffer.concat(done);
    else return yield start + done.indexOf(undefined) * step;
  }
}
