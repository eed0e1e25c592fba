/**
 * The age format (c2sp.org/age). Keys and the header are the library's work. Its cipher is JavaScript, so the payload goes
 * through the runtime's instead (docs/adr/0602-backups.md). One stanza of our own, which other programs pass over, says how long
 * the payload is: that tells a file that was cut from one that was changed.
 */
import { hkdfSync } from "node:crypto";

import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient, Stanza } from "age-encryption";
import { type AppError, fail } from "../core/app-error.ts";
import { type ByteStream, type SizedStream, StreamError } from "../core/byte-stream.ts";
import { ok, type Result } from "../core/result.ts";
import { Secret } from "../core/secret.ts";
import { chacha, type Direction, TAG_BYTES } from "./chacha.ts";
import { ByteReader } from "./stream.ts";

/** What opens a file: the text of an operator's key file, or the key of that one file, which only its maker has. */
export type Opener = Secret | { readonly fileKey: Uint8Array };

const INTRO = "age-encryption.org/v1\n";
const LENGTH_STANZA = "corium/length";
const MAX_HEADER_BYTES = 64 * 1024;
const NONCE_BYTES = 16;
const CHUNK_BYTES = 64 * 1024;
/** WebCrypto works on other threads, and waiting for each chunk by itself would cost more than the cipher. */
const CHUNKS_PER_BATCH = 8;

/** A key file as `age-keygen` writes it. */
export async function makeIdentity(): Promise<Secret> {
  const identity = await generateX25519Identity();
  return new Secret("backup key", `# public key: ${await identityToRecipient(identity)}\n${identity}\n`);
}

/** A key that comes back from a password manager or an editor may be indented, or follow a byte order mark. */
const identitiesIn = (keyFile: Secret): readonly string[] =>
  keyFile
    .reveal()
    .split("\n")
    .flatMap((line) => /^AGE-SECRET-KEY-1\w+/.exec(line.trim())?.[0] ?? []);

/** The public keys, `age1…`, of a key file. */
export async function recipientsOf(keyFile: Secret): Promise<Result<readonly string[], AppError>> {
  const recipients = await Promise.all(identitiesIn(keyFile).map(identityToRecipient)).catch(() => []);
  return recipients.length > 0 ? ok(recipients) : fail("backup-key", `${keyFile.field} holds no age key`);
}

export async function encrypt(
  plain: SizedStream,
  recipients: readonly string[],
): Promise<Result<SizedStream & { readonly opener: Opener }, AppError>> {
  const chunks = Math.max(1, Math.ceil(plain.sizeBytes / CHUNK_BYTES));
  const payloadBytes = plain.sizeBytes + chunks * TAG_BYTES;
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
    return fail("backup-key", "a recipient is no public key of age");
  }
  // An empty file is its header, the nonce and one tag.
  const head = empty.subarray(0, -TAG_BYTES);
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
 * Yields only authenticated data, but the file is known to be complete only when the stream has ended. The stream fails with
 * `backup-foreign`, `backup-cut`, `backup-changed` or `backup-key`, and the message goes on from the file's name.
 */
export async function* decrypt(file: ByteStream, opener: Opener): ByteStream {
  const reader = new ByteReader(file);
  try {
    const head = await readHead(reader, opener);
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

/** Leaves the reader at the payload. `statedBytes` is the length of the whole file according to its header. */
async function readHead(
  reader: ByteReader,
  opener: Opener,
): Promise<Result<PayloadKey & { readonly statedBytes: number | undefined }, AppError>> {
  const bytes = await reader.read(MAX_HEADER_BYTES);
  const start = Buffer.from(bytes).toString("latin1");
  if (!INTRO.startsWith(start.slice(0, INTRO.length))) {
    return fail("backup-foreign", "is no backup: it does not begin as an age file does");
  }
  const header = /^[^]*?\n--- [^\n]*\n/.exec(start)?.[0];
  if (header === undefined) return /^[\n -~]*$/.test(start) ? cut("in its header") : changed("in its header");
  const fileKey = await unwrap(bytes.subarray(0, header.length), opener);
  if (!fileKey.ok) return fileKey;
  reader.unread(bytes.subarray(header.length));
  const nonce = await reader.read(NONCE_BYTES);
  const stated = new RegExp(`^-> ${LENGTH_STANZA} (\\d+)$`, "m").exec(header)?.[1];
  const statedBytes = stated === undefined ? undefined : header.length + NONCE_BYTES + Number(stated);
  return ok({ fileKey: fileKey.value, nonce, statedBytes });
}

/** In a file that was truncated or extended, the chunk at that place fails to authenticate too. */
async function explainBadChunk(reader: ByteReader, offset: number, statedBytes: number | undefined) {
  const where = `in the 64 KiB from byte ${offset}`;
  // A backup that somebody encrypted again with another program does not state its length.
  if (statedBytes === undefined) return changed(`or cut ${where}`);
  if (reader.position > statedBytes || (reader.position === statedBytes && !(await reader.isAtEnd()))) {
    return changed(`behind its end, at byte ${statedBytes}`);
  }
  const isShort = reader.position < statedBytes && (await reader.isAtEnd());
  return isShort ? cut(`after ${reader.position} of its ${statedBytes} bytes`) : changed(where);
}

const ANOTHER_COPY = { hint: "take another copy of it, or an earlier backup" };
const cut = (where: string) => fail("backup-cut", `was cut ${where}`, ANOTHER_COPY);
const changed = (where: string) => fail("backup-changed", `was changed ${where}`, ANOTHER_COPY);

async function unwrap(header: Uint8Array, opener: Opener): Promise<Result<Uint8Array, AppError>> {
  const decrypter = new Decrypter();
  let isForOthers = false;
  if (opener instanceof Secret) {
    const usable = await recipientsOf(opener);
    if (!usable.ok) return fail("backup-key", "can't be opened", { cause: usable.error });
    for (const identity of identitiesIn(opener)) decrypter.addIdentity(identity);
  }
  // The last one is asked only when no key before it fitted.
  decrypter.addIdentity({
    unwrapFileKey() {
      isForOthers = opener instanceof Secret;
      return opener instanceof Secret ? null : opener.fileKey;
    },
  });
  try {
    return ok(await decrypter.decryptHeader(header));
  } catch {
    if (!isForOthers) return changed("in its header");
    return fail("backup-key", "was not encrypted to this key", {
      hint: "give the key of one of the operators that it was made for; if this is one, the file's header was changed",
    });
  }
}

/** Yields the output in batches. A number is the reader's position at a chunk that is not authentic, and ends the stream. */
async function* runCipher(
  direction: Direction,
  { fileKey, nonce }: PayloadKey,
  reader: ByteReader,
): AsyncIterable<Uint8Array | number> {
  const cipher = await chacha(direction, hkdfSync("sha256", fileKey, nonce, "payload", 32));
  const step = direction === "encrypt" ? CHUNK_BYTES : CHUNK_BYTES + TAG_BYTES;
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
