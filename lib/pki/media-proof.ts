/** Defines what cctl puts on boot media, and how a node proves that it booted from them (docs/concepts/access.md). */
import { createHmac, timingSafeEqual } from "node:crypto";
import { parseJson } from "../core/json.ts";
import { Secret } from "../core/secret.ts";

export const MEDIA_PROOF_PATH = "/v1/media/proof";

/** A media key, a nonce and a proof are each 32 bytes in lower-case hexadecimal. */
export const MEDIA_VALUE_PATTERN = /^[0-9a-f]{64}$/;

export interface MediaClaim {
  /** The CA that the node claims itself for, in PEM. */
  readonly operatorCA: string;
  readonly key: Secret;
  /** The time at which the media were made. The node accepts no earlier time from a client. */
  readonly createdAtMs: number;
}

export const renderMediaClaim = ({ operatorCA, key, createdAtMs }: MediaClaim): string =>
  `${JSON.stringify({ operatorCA, key: key.reveal(), createdAtMs })}\n`;

/** Returns undefined if the text is invalid. Unknown fields are ignored, because a newer cctl may have written it. */
export function parseMediaClaim(text: string): MediaClaim | undefined {
  const { operatorCA, key, createdAtMs } = (parseJson(text) ?? {}) as Record<string, unknown>;
  if (typeof operatorCA !== "string" || typeof createdAtMs !== "number") return undefined;
  if (typeof key !== "string" || !MEDIA_VALUE_PATTERN.test(key)) return undefined;
  return { operatorCA, key: new Secret("media key", key), createdAtMs };
}

export interface MediaChallenge {
  /** The fingerprint of the node's TLS certificate. It makes a proof useless to a machine that relays the request. */
  readonly fingerprint: string;
  readonly nonce: string;
}

export const computeMediaProof = (key: Secret, { fingerprint, nonce }: MediaChallenge): string =>
  createHmac("sha256", Buffer.from(key.reveal(), "hex"))
    .update(`corium media proof\n${fingerprint}\n${nonce}`)
    .digest("hex");

export const isMediaProofValid = (proof: unknown, key: Secret, challenge: MediaChallenge): boolean =>
  typeof proof === "string" &&
  MEDIA_VALUE_PATTERN.test(proof) &&
  timingSafeEqual(Buffer.from(proof), Buffer.from(computeMediaProof(key, challenge)));
