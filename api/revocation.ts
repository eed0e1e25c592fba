/** API types for revoking client certificates. */
import type { OperatorKubeconfigsReport } from "./kubeconfigs.ts";

export const REVOKE_CERTIFICATES_ROUTE = "/v1/ca/revoke";

export interface RevokeCertificatesBody {
  /**
   * The certificates to revoke. `serial` is hexadecimal. `issuer` is an RFC 4514 name and defaults to the node's
   * operator CA.
   */
  readonly certificates: readonly { readonly serial: string; readonly issuer?: string }[];
}

export interface RevokeAnswer {
  /** The number of certificates that were not already revoked on this node. */
  readonly added: number;
  /** The number of open connections that were closed because they used these certificates. */
  readonly ended: number;
  /**
   * Whether the revocations are stored permanently. False on a live (not installed) system: repeat the request after
   * installation.
   */
  readonly kept: boolean;
  /** What became of the revoked operators' kubeconfigs. Workers omit it. */
  readonly kubeconfigs?: OperatorKubeconfigsReport;
}

export interface RevokedAnswer {
  readonly revoked: readonly { readonly issuer: string; readonly serial: string; readonly at: string }[];
}
