/**
 * The age format (c2sp.org/age). Keys and the header are the library's work. Its cipher is JavaScript, so the payload goes
 * through the runtime's instead (docs/adr/0602-backups.md). One stanza of our own, which other programs pass over, says how long
 * the payload is: that tells a file that was cut from one that was changed.
 */
import { hkdfSync } from "node:crypto";

import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient, Stanza } from "age-encryption";
import { type AppError, fail } from "../kit/app-error.ts";
import { ok, type Result } from "../kit/result.ts";
import { Secret } from "../kit/secret.ts";
import { chacha, type Direction, TAG_BYTES } from "./chacha.ts";

/** What opens a file: the text of an operator's key file, or the key of that one file, which only its maker has. */
export type Opener = Secret | { readonly fileKey: Uint8Array };

const INTRO = "age-encryption.org/v1\n";
const LENGTH_STANZA = "corium/length";
const MAX_HEADER_BYTES = 64 * 1024;
const NONCE_BYTES = 16;
const CHUNK_BYTES = 64 * 1024;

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
  plain: Uint8Array,
  recipients: readonly string[],
): Promise<Result<{ readonly bytes: Uint8Array; readonly opener: Opener }, AppError>> {
  const chunks = Math.max(1, Math.ceil(plain.length / CHUNK_BYTES));
  const payloadBytes = plain.length + chunks * TAG_BYTES;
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
  const bytes = new Uint8Array(head.length + payloadBytes);
  bytes.set(head);
  const nonce = head.subarray(-NONCE_BYTES);
  await runCipher("encrypt", { fileKey, nonce }, plain, bytes.subarray(head.length));
  return ok({ bytes, opener: { fileKey } });
}

/** `error.code`: `backup-foreign`, `backup-cut`, `backup-changed`, `backup-key`. Messages go on from the file's name. */
export async function decrypt(bytes: Uint8Array, opener: Opener): Promise<Result<Uint8Array, AppError>> {
  const start = Buffer.from(bytes.subarray(0, MAX_HEADER_BYTES)).toString("latin1");
  if (!INTRO.startsWith(start.slice(0, INTRO.length))) {
    return fail("backup-foreign", "is no backup: it does not begin as an age file does");
  }
  const header = /^[^]*?\n--- [^\n]*\n/.exec(start)?.[0];
  if (header === undefined) return /^[\n -~]*$/.test(start) ? cut("in its header") : changed("in its header");
  const fileKey = await unwrap(bytes.subarray(0, header.length), opener);
  if (!fileKey.ok) return fileKey;

  const headBytes = header.length + NONCE_BYTES;
  const stated = new RegExp(`^-> ${LENGTH_STANZA} (\\d+)$`, "m").exec(header)?.[1];
  const wanted = stated === undefined ? bytes.length : headBytes + Number(stated);
  if (bytes.length < wanted) return cut(`after ${bytes.length} of its ${wanted} bytes`);
  if (bytes.length > wanted) return changed(`behind its end, at byte ${wanted}`);

  const payload = bytes.subarray(headBytes);
  const chunks = Math.max(1, Math.ceil(payload.length / (CHUNK_BYTES + TAG_BYTES)));
  const plain = new Uint8Array(Math.max(0, payload.length - chunks * TAG_BYTES));
  const nonce = bytes.subarray(header.length, headBytes);
  const badAt = await runCipher("decrypt", { fileKey: fileKey.value, nonce }, payload, plain);
  if (badAt === undefined) return ok(plain);
  // A backup that somebody encrypted anew with another program does not say how long it is.
  return changed(`${stated === undefined ? "or cut " : ""}in the 64 KiB from byte ${headBytes + badAt}`);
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

/** Fills `output` chunk by chunk. The value is the offset in `input` of a chunk that is not authentic. */
async function runCipher(
  direction: Direction,
  { fileKey, nonce }: { readonly fileKey: Uint8Array; readonly nonce: Uint8Array },
  input: Uint8Array,
  output: Uint8Array,
): Promise<number | undefined> {
  const cipher = await chacha(direction, hkdfSync("sha256", fileKey, nonce, "payload", 32));
  const step = direction === "encrypt" ? CHUNK_BYTES : CHUNK_BYTES + TAG_BYTES;
  for (let count = 0, written = 0; count === 0 || count * step < input.length; count += 1) {
    const chunk = input.subarray(count * step, (count + 1) * step) as Uint8Array<ArrayBuffer>;
    // Eleven bytes count the chunks, and the twelfth marks the last one.
    const iv = Buffer.alloc(12);
    iv.writeUInt32BE(count, 7);
    iv[11] = (count + 1) * step >= input.length ? 1 : 0;
    const done = await cipher(iv, chunk);
    if (done === undefined) return count * step;
    output.set(done, written);
    written += done.byteLength;
  }
  return undefined;
}
