import { expect, test } from "bun:test";
import {
  SIGNATURE_LIST_TYPES,
  buildEfiProgram,
  buildSignatureDatabase,
  createSignerCertificate,
} from "../../test/support/secure-boot.ts";
import { hasTrustedSigner } from "./signers.ts";

const { x509, sha256 } = SIGNATURE_LIST_TYPES;
const [ca2011, ca2023] = [await createSignerCertificate("UEFI CA 2011"), await createSignerCertificate("UEFI CA 2023")];
const db = buildSignatureDatabase([sha256, Buffer.alloc(32)], [x509, Buffer.from("no certificate")], [x509, ca2011]);

test("accepts a program if any of its signers is in the database", () => {
  expect(hasTrustedSigner(buildEfiProgram(ca2011), db)).toBe(true);
  expect(hasTrustedSigner(buildEfiProgram(Buffer.concat([ca2023, ca2011])), db)).toBe(true);
  expect(hasTrustedSigner(buildEfiProgram(ca2023), db)).toBe(false);
});

test("ignores a certificate that is built into the program, as shim's vendor certificate is", () => {
  expect(hasTrustedSigner(buildEfiProgram(ca2023, ca2011), db)).toBe(false);
  expect(hasTrustedSigner(buildEfiProgram(Buffer.alloc(0), ca2011), db)).toBe(false);
});

test("refuses if the program or the database is truncated", () => {
  const program = buildEfiProgram(ca2011);
  for (const length of [0, 3, 30, 70, 140, 300]) {
    expect(hasTrustedSigner(program.subarray(0, length), db)).toBe(false);
    expect(hasTrustedSigner(program, db.subarray(0, length))).toBe(false);
  }
});
