/**
 * Signs and verifies the release index file, `{ index, signature, certificates }`. They are in one file so that a mirror
 * never has one without the others. Earlier releases neither write nor read `certificates`.
 */
import { sign, verify, X509Certificate } from "node:crypto";
import * as z from "zod";
import { type AppError, fail } from "../core/app-error.ts";
import { parseJson } from "../core/json.ts";
import { ok, type Result } from "../core/result.ts";
import { releaseIndexSchema, type ReleaseIndex } from "./index-model.ts";
import { findPemCertificates, type SignerChain } from "./signer-chain.ts";

/** The clocks of publisher and node may differ by this much. */
const SKEW_MS = 86_400_000;

/** The same key signs bundles, so the prefix keeps a bundle's signature from being valid for an index. */
const signedBytes = (index: unknown): Buffer => Buffer.from(`corium index\n${JSON.stringify(index)}`);

/**
 * Returns the text of a signed index file. `privateKey` is PEM, and the signature is base64-encoded DER of ECDSA with
 * SHA-256. `chain` is PEM too: the key's certificate, followed by any intermediate CAs.
 */
export function signReleaseIndex(index: ReleaseIndex, privateKey: string, chain = ""): string {
  const signature = sign("sha256", signedBytes(index), privateKey).toString("base64");
  const certificates = findPemCertificates(chain);
  return `${JSON.stringify({ index, signature, ...(certificates.length > 0 && { certificates }) }, undefined, 2)}\n`;
}

export interface ReleaseIndexTrust {
  /** The PEM certificates whose keys are trusted to sign the index. */
  readonly keyring: string;
  /** Checks that a signing certificate leads to a CA in the keyring. */
  readonly verifyChain: (chain: SignerChain) => Promise<Result<void, AppError>>;
  readonly nowMs: number;
  /** The `issuedAt` of the last index that was accepted from this source. */
  readonly lastIssuedAt?: string | undefined;
}

const envelopeSchema = z.object({
  index: z.unknown(),
  signature: z.string().min(1),
  certificates: z.array(z.string()).catch([]),
});
type Envelope = z.infer<typeof envelopeSchema>;

/**
 * Verifies a signed index file and returns the index. Its content is interpreted only after the signature has been
 * checked.
 */
export async function verifyReleaseIndex(
  text: string,
  trust: ReleaseIndexTrust,
): Promise<Result<ReleaseIndex, AppError>> {
  const envelope = parseEnvelope(text);
  if (!envelope.ok) return envelope;
  const signed = await verifySignature(envelope.value, trust);
  const index = signed.ok ? parseIndex(envelope.value) : signed;
  return index.ok ? checkTimes(index.value, trust) : index;
}

/** Returns the index without checking its signature or its dates. It is for cctl, which has no keyring. */
export function parseUnverifiedReleaseIndex(text: string): Result<ReleaseIndex, AppError> {
  const envelope = parseEnvelope(text);
  return envelope.ok ? parseIndex(envelope.value) : envelope;
}

function parseEnvelope(text: string): Result<Envelope, AppError> {
  const envelope = envelopeSchema.safeParse(parseJson(text.replace(/^\uFEFF/, ""))).data;
  if (envelope !== undefined) return ok(envelope);
  return fail("index-unsigned", "the file is not a signed release index", {
    hint: "create an index with ./dev publish",
  });
}

function parseIndex({ index }: Envelope): Result<ReleaseIndex, AppError> {
  const parsed = releaseIndexSchema.safeParse(index);
  if (parsed.success) return ok(parsed.data);
  const where = parsed.error.issues[0]?.path.join(".") ?? "";
  return fail("index-format", `this release cannot parse the field '${where}' of the release index`, {
    hint: "upgrade manually with cctl upgrade and a bundle",
  });
}

/** Accepts a key that is in the keyring, or whose certificate in the index leads to a CA in the keyring. */
async function verifySignature(envelope: Envelope, trust: ReleaseIndexTrust): Promise<Result<void, AppError>> {
  if (findPemCertificates(trust.keyring).some((pem) => isSignedBy(pem, envelope))) return ok(undefined);
  const message = "the release index was modified, or signed with a key that this image does not trust";
  const [signer, ...intermediates] = findPemCertificates(envelope.certificates.join("\n"));
  const issuedAt = releaseIndexSchema.pick({ issuedAt: true }).safeParse(envelope.index).data?.issuedAt;
  if (signer === undefined || issuedAt === undefined || !isSignedBy(signer, envelope))
    return fail("index-signature", message, { hint: "sign the index with the key that signs the bundles" });
  const trusted = await trust.verifyChain({ signer, intermediates, signedAtMs: Date.parse(issuedAt) });
  if (trusted.ok) return trusted;
  return fail("index-signature", "the release index was signed with a key that this image does not trust", {
    cause: trusted.error,
  });
}

function isSignedBy(certificate: string, { index, signature }: Envelope): boolean {
  try {
    const { publicKey } = new X509Certificate(certificate);
    return verify("sha256", signedBytes(index), publicKey, Buffer.from(signature, "base64"));
  } catch {
    // The certificate or the signature is not valid DER, or the JSON is nested too deeply to serialize.
    return false;
  }
}

function checkTimes(index: ReleaseIndex, { nowMs, lastIssuedAt }: ReleaseIndexTrust): Result<ReleaseIndex, AppError> {
  const { issuedAt, expiresAt } = index;
  if (Date.parse(expiresAt) <= nowMs) {
    return fail("index-expired", `the release index expired at ${expiresAt}`, {
      hint: "publish a new index, or check the node's clock",
    });
  }
  // An index from the future is refused because, once accepted, it would make every index until then look like a
  // replay.
  if (Date.parse(issuedAt) > nowMs + SKEW_MS) {
    return fail("index-early", `the release index has an issue time in the future: ${issuedAt}`, {
      hint: "check the clocks of the node and of the publisher",
    });
  }
  if (lastIssuedAt !== undefined && Date.parse(issuedAt) < Date.parse(lastIssuedAt)) {
    return fail(
      "index-replayed",
      `the release index (issued ${issuedAt}) is older than one that this node has already seen (issued ${lastIssuedAt})`,
      {
        hint: "update the mirror, or publish a new index",
      },
    );
  }
  return ok(index);
}
