/** The API types for releasing the pods' volumes, which is the first phase of a cluster shutdown. */

export const POD_VOLUMES_ROUTE = "/v1/lifecycle/volumes";
export const RELEASE_POD_VOLUMES_ROUTE = "/v1/lifecycle/volumes/release";

export interface PodVolumesAnswer {
  /** True if a CSI, NFS or iSCSI volume is mounted on this node. */
  readonly mounted: boolean;
  /** The state of the last release. It is `pending` until a release has been requested and has finished. */
  readonly release: "pending" | "succeeded" | "failed";
}
