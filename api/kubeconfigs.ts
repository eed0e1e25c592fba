/** API types for kubeconfigs that can be revoked. The permission behind one such kubeconfig is called a grant. */
import type { KubeconfigAnswer } from "./cluster.ts";

export type KubeconfigRole = "admin" | "view";

/** Every name that `cctl pki issue` accepts is also a valid user. */
export const KUBECONFIG_USER_PATTERN = /^[\w.@ -]{1,64}$/;
export const MIN_KUBECONFIG_LIFETIME_SECONDS = 60;
export const MAX_KUBECONFIG_LIFETIME_SECONDS = 365 * 86_400;

export interface KubeconfigGrant {
  readonly id: string;
  readonly user: string;
  /** The user name that Kubernetes sees. No two grants have the same. */
  readonly subject: string;
  readonly role: KubeconfigRole;
  /** The name of the operator who requested the kubeconfig. */
  readonly issuedBy: string;
  /** Absent if the record in the cluster is damaged. */
  readonly expiresAt?: string;
  /** `revoking` means that it or its operator is revoked, and that the controller has yet to remove the grant. */
  readonly state: "valid" | "expired" | "revoking" | "revoked";
}

export interface IssueKubeconfigBody {
  /** Defaults to the caller's name. */
  readonly user?: string;
  readonly role: KubeconfigRole;
  readonly lifetimeSeconds: number;
  readonly server?: string;
  /** The user's operator certificates. Revoking one of them, or the caller's, revokes the kubeconfig. */
  readonly certificates?: readonly { readonly issuer: string; readonly serial: string }[];
}

export interface IssuedKubeconfigAnswer extends KubeconfigAnswer {
  /** The kubeconfig in YAML. It has the only copy of its private key. */
  readonly kubeconfig: string;
  readonly grant: KubeconfigGrant;
}

export interface KubeconfigGrantsAnswer {
  /** The cluster's CA in base64, as its kubeconfigs have it. */
  readonly authority: string;
  readonly grants: readonly KubeconfigGrant[];
}

export interface RevokeKubeconfigsBody {
  readonly ids: readonly string[];
}

export interface RevokedKubeconfigsAnswer {
  /** The grants that were removed. An ID that the cluster does not have is left out. */
  readonly revoked: readonly KubeconfigGrant[];
}

export interface OperatorKubeconfigsReport extends RevokedKubeconfigsAnswer {
  /** The grants that the cluster still has, as far as they are known. */
  readonly remaining: readonly KubeconfigGrant[];
  /** Why the revoked operators' kubeconfigs may still work. The controller keeps trying to revoke them. */
  readonly problem?: string;
}
