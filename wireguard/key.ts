import { createPrivateKey, createPublicKey } from "node:crypto";

/** Turns 32 random bytes into a base64 private key, clamped as `wg genkey` does (RFC 7748, section 5). */
export function wireguardPrivateKeyFromBytes(random: Uint8Array): string {
  const key = Uint8Array.from(random.subarray(0, 32));
  key[0] = (key[0] ?? 0) & 248;
  key[31] = ((key[31] ?? 0) & 127) | 64;
  return Buffer.from(key).toString("base64");
}

/** The PKCS #8 prefix for a raw X25519 key (RFC 8410), which is needed because node:crypto accepts no bare key. */
const pkcs8Prefix = Buffer.from("302e020100300506032b656e04220420", "hex");

/**
 * Derives the public key as `wg pubkey` does, without passing the private key to another process. Returns undefined for
 * an invalid key.
 */
export function deriveWireguardPublicKey(privateKey: string): string | undefined {
  const text = privateKey.trim();
  if (!isWireguardKey(text)) return undefined;
  const der = Buffer.concat([pkcs8Prefix, Buffer.from(text, "base64")]);
  const key = createPublicKey(createPrivateKey({ key: der, format: "der", type: "pkcs8" }));
  return key.export({ format: "der", type: "spki" }).subarray(-32).toString("base64");
}

/** Returns true if the text is the base64 encoding of 32 bytes. */
export const isWireguardKey = (text: string): boolean => /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/.test(text);
