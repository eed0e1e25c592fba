import { X509Certificate, generateKeyPairSync } from "node:crypto";
import { expect, test } from "bun:test";
import { realRandom } from "../host/random.ts";
import { createOperatorCa } from "./issue.ts";
import type { CertificateAndKey } from "./model.ts";
import { x509 } from "./x509.ts";
import { issueTemporaryAdminCert, createKubeletCsr } from "./issue-joining.ts";

const nowMs = Date.UTC(2026, 0, 1);

/** Creates a CA like the one k0s generates: RSA, with the key in PKCS #1. */
async function rsaAuthority(): Promise<CertificateAndKey> {
  const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const algorithm = { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" };
  const read = (format: "pkcs8" | "spki", der: Buffer, use: "sign" | "verify") =>
    crypto.subtle.importKey(format, new Uint8Array(der), algorithm, true, [use]);
  const keys = {
    privateKey: await read("pkcs8", privateKey.export({ type: "pkcs8", format: "der" }), "sign"),
    publicKey: await read("spki", publicKey.export({ type: "spki", format: "der" }), "verify"),
  };
  const name = "CN=kubernetes-ca";
  const created = await x509.X509CertificateGenerator.createSelfSigned({ name, keys, signingAlgorithm: algorithm });
  return {
    certificate: created.toString("pem"),
    privateKey: String(privateKey.export({ type: "pkcs1", format: "pem" })),
  };
}

test("issues a ten-minute client certificate from an RSA or ECDSA cluster CA", async () => {
  for (const authority of [
    await rsaAuthority(),
    await createOperatorCa({ commonName: "c", nowMs, random: realRandom }),
  ]) {
    const { certificate } = await issueTemporaryAdminCert({
      authority,
      name: "corium:joining:n2",
      nowMs,
      random: realRandom,
    });
    const created = new X509Certificate(certificate);
    expect(created.verify(new X509Certificate(authority.certificate).publicKey)).toBe(true);
    expect(created.subject.split("\n").toSorted()).toEqual(["CN=corium:joining:n2", "O=system:masters"]);
    expect(Date.parse(created.validTo) - nowMs).toBe(600_000);
  }
});

test("creates a kubelet CSR in the form that the cluster approves automatically", async () => {
  const { request, privateKey } = await createKubeletCsr("n2");
  const read = new x509.Pkcs10CertificateRequest(request);
  expect(await read.verify()).toBe(true);
  expect([read.subjectName.getField("O"), read.subjectName.getField("CN")]).toEqual([
    ["system:nodes"],
    ["system:node:n2"],
  ]);
  // Subject alternative names would make the request need manual approval.
  expect(read.extensions).toEqual([]);
  expect(privateKey).toStartWith("-----BEGIN PRIVATE KEY-----");
});
