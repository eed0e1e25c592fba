/** Records revoked operator certificates, whether an operator, a join token or a backup names them. */
import type { CertificateId } from "../lib/pki/model.ts";
import type { NodeStateStore } from "./open.ts";

/** Records all of the certificates or none, and returns those that were not revoked before. */
export const recordRevocations = (
  state: NodeStateStore,
  certificates: readonly CertificateId[],
  atMs: number,
): readonly CertificateId[] =>
  state.transaction(() => certificates.filter(({ issuer, serial }) => state.claim.revoke(issuer, serial, atMs)));
