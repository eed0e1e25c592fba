/**
 * Defines the signed messages in which controllers that share a k0s CA tell each other about a restore and order a
 * stale controller to fence itself. This file is pure. See docs/adr/0605-former-controllers.md.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";
import type { Secret } from "../../lib/core/secret.ts";

export const RESTORE_PEER_CHECK_ROUTE = "/v1/restore/greeting";
export const MAX_PEER_MESSAGE_BYTES = 16 * 1024;

/** Identifies one generation of a controller's data. Rejoining, a restore and unfencing each start a new generation. */
const dataGenerationSchema = z.object({ hostname: z.string(), sinceMs: z.number() });

const peerIdentitySchema = dataGenerationSchema.extend({
  /**
   * The addresses by which the sender is looked up among the etcd members. A restored node sends none, because it
   * belongs only to its own etcd.
   */
  addresses: z.array(z.string()),
  restoredAtMs: z.number().exactOptional(),
});

const peerMessageSchema = z.object({ from: peerIdentitySchema, standDown: dataGenerationSchema.exactOptional() });

export const signedPeerMessageSchema = z.strictObject({
  text: z.string(),
  mac: z.string().meta({ description: "HMAC-SHA-256 of `text`, keyed with the private key of the k0s CA" }),
});

export type RestorePeerIdentity = Readonly<z.infer<typeof peerIdentitySchema>>;
export type RestorePeerMessage = Readonly<z.infer<typeof peerMessageSchema>>;
export type SignedPeerMessage = Readonly<z.infer<typeof signedPeerMessageSchema>>;

const computeMac = (key: Secret, text: string): string =>
  createHmac("sha256", `greeting:${key.reveal().trim()}`).update(text).digest("hex");

export function signPeerMessage(key: Secret, message: RestorePeerMessage): SignedPeerMessage {
  const text = JSON.stringify(message);
  return { text, mac: computeMac(key, text) };
}

/** Returns the message, or undefined if it was not signed with this key. */
export function verifyRestorePeerMessage(key: Secret, input: unknown): RestorePeerMessage | undefined {
  const { data } = signedPeerMessageSchema.safeParse(input);
  if (data === undefined) return undefined;
  const [actual, expected] = [Buffer.from(data.mac), Buffer.from(computeMac(key, data.text))];
  if (actual.length !== expected.length || !timingSafeEqual(actual, expected)) return undefined;
  return peerMessageSchema.safeParse(parseJson(data.text)).data;
}

/** A fence order names the data generation it applies to, so replaying it later cannot fence a newer generation. */
export const isFenceOrderFor = (own: RestorePeerIdentity, { standDown }: RestorePeerMessage): boolean =>
  standDown?.hostname === own.hostname && standDown.sinceMs === own.sinceMs;
