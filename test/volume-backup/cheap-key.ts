import { createCipheriv, scryptSync } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { sha256Of } from "../../lib/core/sha256.ts";
import { seededBytes } from "../support/seed.ts";

const readLittleEndian = (bytes: Uint8Array): bigint =>
  bytes.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);

function computePoly1305(message: Buffer, r: Buffer, s: Buffer): Uint8Array {
  const factor = readLittleEndian(r) & 0x0ffffffc0ffffffc0ffffffc0fffffffn;
  let sum = 0n;
  for (let at = 0; at < message.length; at += 16)
    sum = ((sum + readLittleEndian(Uint8Array.of(...message.subarray(at, at + 16), 1))) * factor) % (2n ** 130n - 5n);
  sum += readLittleEndian(s);
  return Uint8Array.from({ length: 16 }, (_, index) => Number((sum >> BigInt(8 * index)) & 255n));
}

/**
 * Replaces a test repository's key file with one for the same password and a trivial work factor, which saves half a second
 * in each call to restic. `masterKey` is the output of `restic cat masterkey`.
 */
export function writeCheapKey(repository: string, password: string, masterKey: string): void {
  const [salt, nonce, cost] = [seededBytes(64), seededBytes(16), { N: 128, r: 1, p: 1 }];
  const key = scryptSync(password, salt, 64, cost);
  const encrypted = createCipheriv("aes-256-ctr", key.subarray(0, 32), nonce).update(masterKey);
  const pad = createCipheriv("aes-128-ecb", key.subarray(32, 48), null).update(nonce);
  const data = Buffer.concat([nonce, encrypted, computePoly1305(encrypted, key.subarray(48), pad)]);
  const file = JSON.stringify({ kdf: "scrypt", ...cost, salt: salt.toString("base64"), data: data.toString("base64") });
  rmSync(`${repository}/keys`, { recursive: true });
  mkdirSync(`${repository}/keys`);
  writeFileSync(`${repository}/keys/${sha256Of(file)}`, file);
}
