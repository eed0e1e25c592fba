/** The types of `POST /v1/kubelet/certificate`, which replaces a kubelet certificate that the kubelet cannot renew. */

export interface RenewKubeletBody {
  /** A worker join token of the node's cluster. Only a worker needs it, and it is not stored. */
  readonly token?: string;
}

export interface RenewKubeletAnswer {
  /** `unchanged`: the node has no kubelet certificate that needs renewal. `planned`: it has, and this was a dry run. */
  readonly status: "unchanged" | "planned" | "renewing";
  readonly operation?: string;
}
