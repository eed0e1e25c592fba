/** Builds the parts of a signed EFI program and of the firmware's `db` variable that Corium reads. */
import { realRandom } from "../../lib/host/random.ts";
import { pemCertificateToDer } from "../../lib/pki/fingerprint.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";

export const SIGNATURE_LIST_TYPES = {
  x509: "a159c0a5e494a74a87b5ab155c2bf072",
  sha256: "2616c4c14c509240aca941f936934328",
} as const;

export async function createSignerCertificate(commonName: string): Promise<Buffer> {
  const { certificate } = await createOperatorCa({ commonName, nowMs: Date.now(), random: realRandom });
  return Buffer.from(pemCertificateToDer(certificate) ?? []);
}

/** A real signature wraps the signer's certificate in PKCS #7. */
export function buildEfiProgram(signature: Buffer, code: Buffer = Buffer.from("code")): Buffer {
  const headers = Buffer.alloc(512);
  headers.writeUInt32LE(128, 0x3c);
  headers.writeUInt32LE(headers.length + code.length, 128 + 168);
  headers.writeUInt32LE(signature.length, 128 + 172);
  return Buffer.concat([headers, code, signature]);
}

export function buildSignatureDatabase(...lists: readonly (readonly [type: string, entry: Buffer])[]): Buffer {
  const encoded = lists.map(([type, entry]) => {
    const sizes = Buffer.alloc(12);
    sizes.writeUInt32LE(28 + 16 + entry.length, 0);
    sizes.writeUInt32LE(16 + entry.length, 8);
    return Buffer.concat([Buffer.from(type, "hex"), sizes, Buffer.alloc(16), entry]);
  });
  return Buffer.concat([Buffer.of(0x27, 0, 0, 0), ...encoded]);
}
