import type { RandomSource } from "../lib/core/ports.ts";
import type { KeyValueRepository } from "../state/meta.ts";

/**
 * Returns this node's secret key for fingerprinting secrets, creating it on first use. Fingerprints show whether two
 * secrets are equal without revealing them.
 */
export function ensureFingerprintKey(meta: Pick<KeyValueRepository, "get" | "set">, random: RandomSource): string {
  const existing = meta.get("fingerprint-key");
  if (existing !== undefined) return existing;
  const created = Buffer.from(random.bytes(32)).toString("hex");
  meta.set("fingerprint-key", created);
  return created;
}
