/**
 * Kubernetes cannot revoke a certificate. A revocable kubeconfig therefore has a certificate without groups, for a
 * subject that is never used again, and gets its rights from one ClusterRoleBinding: its grant.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";

export const GRANT_ID_BYTES = 8;
export const GRANT_SUBJECT_PREFIX = "corium:kubeconfig:";

export interface GrantRecord {
  readonly id: string;
  readonly user: string;
  readonly role: "admin" | "view";
  readonly issuedBy: string;
  /** Absent if somebody has damaged the binding's annotation. */
  readonly expiresAt?: string | undefined;
  /** The grant is removed when any of these operator certificates is revoked. */
  readonly certificates: readonly { readonly issuer: string; readonly serial: string }[];
}

export type NewGrant = GrantRecord & { readonly expiresAt: string };

export interface GrantStore {
  /** Returns the cluster's CA in base64. */
  readonly readAuthority: () => Promise<Result<string, AppError>>;
  readonly list: () => Promise<Result<readonly GrantRecord[], AppError>>;
  /** Stores the grant, and returns its kubeconfig for the API server at the URL `server`. */
  readonly issue: (grant: NewGrant, server: string, clusterName?: string) => Promise<Result<Secret, AppError>>;
  readonly remove: (grants: readonly GrantRecord[]) => Promise<Result<void, AppError>>;
}

export const formatGrantSubject = ({ user, id }: Pick<GrantRecord, "user" | "id">): string =>
  `${GRANT_SUBJECT_PREFIX}${user}:${id}`;
