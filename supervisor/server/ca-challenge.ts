/** Issues the nonce that the admin of a new operator CA must sign. A nonce is valid for one attempt. */
import type { Host } from "../../lib/core/ports.ts";

const NONCE_LIFETIME_MS = 10 * 60_000;
const NONCE_BYTES = 32;

export interface CaChallengeNonceIssuer {
  /** Issues a new nonce and invalidates the previous one. */
  give(): string;
  /** Consumes the latest nonce. Returns undefined if it was already used or has expired. */
  take(): string | undefined;
}

export function createCaChallengeService({ clock, random }: Pick<Host, "clock" | "random">): CaChallengeNonceIssuer {
  let issued: { readonly nonce: string; readonly untilMs: number } | undefined;
  return {
    give() {
      const nonce = Buffer.from(random.bytes(NONCE_BYTES)).toString("base64url");
      issued = { nonce, untilMs: clock.monotonicMs() + NONCE_LIFETIME_MS };
      return nonce;
    },
    take() {
      const last = issued;
      issued = undefined;
      return last !== undefined && clock.monotonicMs() < last.untilMs ? last.nonce : undefined;
    },
  };
}
