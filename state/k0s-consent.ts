/** Remembers for which document the operator has allowed a joining controller to bring the next Kubernetes minor version. */
import { sha256Of } from "../lib/core/sha256.ts";
import type { KeyValueRepository } from "./meta.ts";

export function recordK0sConsent(meta: KeyValueRepository, documentText: string, hasConsent: boolean): void {
  if (hasConsent) meta.set("k0s-consent", sha256Of(documentText));
  else meta.remove("k0s-consent");
}

export const hasK0sConsentFor = (meta: Pick<KeyValueRepository, "get">, documentSha256: string): boolean =>
  meta.get("k0s-consent") === documentSha256;
