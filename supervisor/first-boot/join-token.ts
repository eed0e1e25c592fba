/**
 * Records which source provided the stored k0s join token. A source may provide a token only once, so a later attempt
 * reuses the stored token. The stored token is never reused if the document has since named a different source.
 */
import { fingerprintSecret } from "../../diff/fingerprint.ts";
import { ensureFingerprintKey } from "../../apply/fingerprint-key.ts";
import type { SecretSource } from "../../config/document.ts";
import type { RandomSource } from "../../lib/core/ports.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { KeyValueRepository } from "../../state/meta.ts";

export const JOIN_TOKEN_FROM_FIELD = "join.tokenFrom";

type MetaStore = Pick<KeyValueRepository, "get" | "set">;

/**
 * Call this before writing the token file. Until the file is written, any older token in it matches no known source.
 */
export function recordJoinTokenSource(
  meta: MetaStore,
  random: RandomSource,
  source: SecretSource,
  token: Secret,
): void {
  meta.set("join-token", fingerprintSourceAndToken(meta, random, source, token.reveal()));
}

export const storedJoinTokenMatchesSource = (
  meta: MetaStore,
  random: RandomSource,
  source: SecretSource,
  token: string,
): boolean => meta.get("join-token") === fingerprintSourceAndToken(meta, random, source, token);

/**
 * Only the URL or file identifies a source, not its wait time or credentials. Whitespace is ignored because the token
 * is stored without line breaks.
 */
const fingerprintSourceAndToken = (
  meta: MetaStore,
  random: RandomSource,
  { url, file }: SecretSource,
  token: string,
): string =>
  fingerprintSecret(ensureFingerprintKey(meta, random), JSON.stringify([url, file, token.replaceAll(/\s/g, "")]));
