/** API types for revoking client certificates. */

export const REVOKE_CERTIFICATES_ROUTE = "/v1/ca/revoke";

export interface RevokeCertificatesBody {
  /**
   * The certificates to revoke. `serial` is hexadecimal. `issuer` is an RFC 4514 name and defaults to the node's
   * operator CA.
   */
  readonly certificates: readonly { readonly serial: string; readonly issuer?: string }[];
}

export interface RevokeAnswer {
  /** How many of them were news to the node. */
  readonly added: number;
  /** How many open connections of theirs were ended. */
  readonly ended: number;
  /** False on a live system: the installed one may lack them, and is to be told again. */
  readonly kept: boolean;
}

export interface RevokedAnswer {
  readonly revoked: readonly { readonly issuer: string; readonly serial: string; readonly at: string }[];
}
