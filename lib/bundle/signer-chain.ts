/** Describes how OpenSSL checks a signing certificate against a keyring, which is the check that RAUC makes. */

/** Returns the PEM certificates in a text, and leaves out everything else, such as a private key. */
export const findPemCertificates = (text: string): readonly string[] =>
  text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];

export interface SignerChain {
  /** The signing certificate in PEM format. */
  readonly signer: string;
  readonly intermediates: readonly string[];
  /** The time of signing. RAUC is configured to check validity at that time, not by the node's clock. */
  readonly signedAtMs: number;
}

/**
 * RAUC verifies a CMS signature, for which OpenSSL requires the purpose `smimesign` and a chain up to a root CA. The
 * signing certificate goes alone on standard input: from a file with several, OpenSSL takes the first that it can read.
 */
export const buildSignerChainArgv = (
  keyringFile: string,
  signedAtMs: number,
  intermediatesFile?: string,
): readonly string[] =>
  [
    ["openssl", "verify", "-purpose", "smimesign", "-attime", String(Math.floor(signedAtMs / 1000))],
    ["-no-CApath", "-no-CAstore", "-CAfile", keyringFile],
    intermediatesFile === undefined ? [] : ["-untrusted", intermediatesFile],
  ].flat();

export interface SignerChainProblem {
  /** Names the certificate and says what is wrong with it. */
  readonly message: string;
  readonly hint: string;
}

const NO_ROOT = {
  cause: "was issued by a CA that does not lead to a root CA in the keyring",
  hint: "build the image with the root CA in --keyring, and append intermediate CAs to the --signing-cert file",
};
const UNTRUSTED = { cause: "is not in the keyring", hint: "sign with a key that the image trusts" };

/** The keys are OpenSSL's X509_V_ERR numbers. */
const KNOWN_ERRORS: Readonly<Record<string, { readonly cause: string; readonly hint: string }>> = {
  2: NO_ROOT,
  9: { cause: "is not valid yet", hint: "check the clock of the machine that signs" },
  10: { cause: "has expired", hint: "renew the certificate" },
  18: UNTRUSTED,
  19: UNTRUSTED,
  20: NO_ROOT,
  21: NO_ROOT,
  26: {
    cause: "has a key usage that RAUC refuses",
    hint: "use a certificate whose extended key usage is absent or includes emailProtection (codeSigning alone is not enough), and whose key usage is absent or includes digitalSignature",
  },
};

/** Reads the first error from the output of `openssl verify`, which prints the subject on the line before it. */
export function parseSignerChainProblem(output: string): SignerChainProblem | undefined {
  const match = /^(.*)\nerror (\d+) at (\d+) depth lookup: ?(.*)$/m.exec(output);
  if (match === null) return undefined;
  const [, subject = "", code = "", depth, text] = match;
  const { cause, hint } = KNOWN_ERRORS[code] ?? { cause: `is invalid: ${text}`, hint: "issue a new certificate" };
  // OpenSSL before 3.2 prints spaces around the equals signs.
  const name = subject.replaceAll(" = ", "=");
  return { message: `the ${depth === "0" ? "signing" : "CA"} certificate '${name}' ${cause}`, hint };
}
