/** An index as its file: `{ index, signature }`. One file, so that no mirror ever holds the one without the other. */
import { sign, verify, X509Certificate } from "node:crypto";
import * as z from "zod";
import { type AppError, fail } from "../core/app-error.ts";
import { parseJson } from "../core/json.ts";
import { ok, type Result } from "../core/result.ts";
import { indexSchema, type ReleaseIndex } from "./index-model.ts";

/** The clocks of publisher and node may differ by this much. */
const SKEW_MS = 86_400_000;

/** The same key signs bundles: the prefix keeps a signature of theirs from counting here. */
const signedBytes = (index: unknown): Buffer => Buffer.from(`corium index\n${JSON.stringify(index)}`);

/** `privateKey`: PEM. The signature is ECDSA with SHA-256, in DER, as base64. */
export function signIndex(index: ReleaseIndex, privateKey: string): string {
  const signature = sign("sha256", signedBytes(index), privateKey).toString("base64");
  return `${JSON.stringify({ index, signature }, undefined, 2)}\n`;
}

export interface IndexTrust {
  /** The certificates, PEM, whose keys may have signed it. */
  readonly keyring: string;
  readonly nowMs: number;
  /** `issuedAt` of the last index that was accepted from this source. */
  readonly lastIssuedAt?: string | undefined;
}

const envelopeSchema = z.object({ index: z.unknown(), signature: z.string().min(1) });

/** Nothing of an index is read before its signature is known to be good. */
export function openIndex(text: string, trust: IndexTrust): Result<ReleaseIndex, AppError> {
  const envelope = envelopeSchema.safeParse(parseJson(text)).data;
  if (envelope === undefined) {
    return fail("index-unsigned", "it is no signed index", { hint: "make one with ./dev publish" });
  }
  if (!isSignedBy(trust.keyring, envelope)) {
    return fail("index-signature", "it was changed, or signed with a key that this image does not trust", {
      hint: "sign it with the key that signs the bundles",
    });
  }
  const parsed = indexSchema.safeParse(envelope.index);
  if (!parsed.success) {
    const where = parsed.error.issues[0]?.path.join(".") ?? "";
    return fail("index-format", `this release can't read its field '${where}'`, { hint: "upgrade with cctl upgrade" });
  }
  return checkTimes(parsed.data, trust);
}

function isSignedBy(keyring: string, { index, signature }: z.infer<typeof envelopeSchema>): boolean {
  const certificates = keyring.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return certificates.some((pem) => {
    try {
      return verify("sha256", signedBytes(index), new X509Certificate(pem).publicKey, Buffer.from(signature, "base64"));
    } catch {
      // JSON that is nested too deeply to be written again, or a signature that is no DER.
      return false;
    }
  });
}

function checkTimes(index: ReleaseIndex, { nowMs, lastIssuedAt }: IndexTrust): Result<ReleaseIndex, AppError> {
  const { issuedAt, expiresAt } = index;
  if (Date.parse(expiresAt) <= nowMs) {
    return fail("index-expired", `it ended at ${expiresAt}`, { hint: "publish a new one, or check the node's clock" });
  }
  // Once accepted, it would make every index until then look like a replay.
  if (Date.parse(issuedAt) > nowMs + SKEW_MS) {
    return fail("index-early", `it was issued at ${issuedAt}, which is yet to come`, {
      hint: "check the clocks of the node and of the publisher",
    });
  }
  if (lastIssuedAt !== undefined && Date.parse(issuedAt) < Date.parse(lastIssuedAt)) {
    return fail("index-replayed", `it was issued at ${issuedAt}, and this node has seen one of ${lastIssuedAt}`, {
      hint: "bring the mirror up to date, or publish a new one",
    });
  }
  return ok(index);
}
