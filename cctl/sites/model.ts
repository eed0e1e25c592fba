import type { NodeAnswer } from "../../api/wire.ts";
import type { PinnedNode } from "../store/pins.ts";
import type { SeenCluster } from "../store/seen-clusters.ts";

/** One cluster, as lists of many clusters show it. */
export interface Site {
  /** Equal for the nodes of one cluster. */
  readonly key: string;
  /** The cluster's name, with a suffix if another cluster has the same name. */
  readonly name: string;
  /** True if only their cluster's name and endpoint suggest that these nodes belong together. */
  readonly isPresumed: boolean;
}

/** What is known about the cluster of one node. */
export interface NodeMembership extends SeenCluster {
  readonly pin: PinnedNode;
}

export interface SiteMember {
  /** Undefined if the node is in no cluster, or has never reported one. */
  readonly site?: Site | undefined;
  /** Undefined if the node did not respond. */
  readonly node?: NodeAnswer | undefined;
}
