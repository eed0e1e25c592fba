/**
 * What controllers that share k0s's CA tell each other of a restore, and who gives way to whom. Pure.
 * See docs/adr/0605-former-controllers.md.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";
import type { Secret } from "../../lib/core/secret.ts";

export const GREETING_PATH = "/v1/restore/greeting";
export const GREETING_BYTES = 16 * 1024;

/** One life of a controller's data: joining anew, a restore and an overruling each begin another. */
const lifeSchema = z.object({ hostname: z.string(), sinceMs: z.number() });

const cardSchema = lifeSchema.extend({
  /** By these it is found among the members of etcd. A restored node is a member of its own alone, and gives none. */
  addresses: z.array(z.string()),
  restoredAtMs: z.number().exactOptional(),
});

const greetingSchema = z.object({ from: cardSchema, standDown: lifeSchema.exactOptional() });

export const sealedSchema = z.strictObject({
  text: z.string(),
  mac: z.string().meta({ description: "HMAC-SHA-256 of the text, by the key of k0s's CA" }),
});

export type Card = Readonly<z.infer<typeof cardSchema>>;
export type Greeting = Readonly<z.infer<typeof greetingSchema>>;
export type Sealed = Readonly<z.infer<typeof sealedSchema>>;

const macOf = (key: Secret, text: string): string =>
  createHmac("sha256", `greeting:${key.reveal().trim()}`).update(text).digest("hex");

export function seal(key: Secret, greeting: Greeting): Sealed {
  const text = JSON.stringify(greeting);
  return { text, mac: macOf(key, text) };
}

/** Undefined for whatever was not sealed with this key. */
export function unseal(key: Secret, given: unknown): Greeting | undefined {
  const { data } = sealedSchema.safeParse(given);
  if (data === undefined) return undefined;
  const [got, wanted] = [Buffer.from(data.mac), Buffer.from(macOf(key, data.text))];
  if (got.length !== wanted.length || !timingSafeEqual(got, wanted)) return undefined;
  return greetingSchema.safeParse(parseJson(data.text)).data;
}

/** An order names the life that it ends, so one that is played again later ends no other. */
export const isOrderFor = (own: Card, { standDown }: Greeting): boolean =>
  standDown?.hostname === own.hostname && standDown.sinceMs === own.sinceMs;
