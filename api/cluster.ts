/**
 * API types for joining the cluster, cordoning and draining nodes, and managing volume keys. Import them through
 * wire.ts.
 */
import type { ErasedVolume } from "./volume-backup.ts";

/** The result of removing unfinished joins from etcd. */
export interface FreeMemberAnswer {
  /**
   * The addresses of controllers that never finished joining and have now been removed from etcd. Usually there is one;
   * the list is empty if there was none.
   */
  readonly freed: readonly string[];
}

/** Selects the node to cordon or drain. The default is the node that receives the request. */
export interface CordonBody {
  readonly node?: string;
}

export interface CordonAnswer {
  readonly node: string;
  /** Whether the node is cordoned after this request. */
  readonly cordoned: boolean;
  /** False if the node was already in the requested state. */
  readonly changed: boolean;
}

export interface DrainAnswer {
  /** The name of the node that is being drained. */
  readonly draining: string;
  readonly operation: string;
}

export interface KubeconfigAnswer {
  /** An admin kubeconfig in YAML. Anyone who has it has full control of the cluster. */
  readonly kubeconfig: string;
  /** The URL of the Kubernetes API server, as `https://HOST:PORT`. */
  readonly server: string;
  /** Human-readable warnings about the kubeconfig. */
  readonly warnings: readonly string[];
}

export interface JoinTokenBody {
  readonly role: "worker" | "controller";
  readonly expiry?: string;
}

export interface JoinTokenAnswer {
  readonly token: string;
  /** The public part of the token, which identifies it in the audit log and in `k0s token invalidate`. */
  readonly id: string;
  readonly role: "worker" | "controller";
  /** The server that the joining node will contact. */
  readonly server: string;
  readonly expiresAt: string;
}

export interface RecoveryBody {
  readonly replace?: boolean;
  readonly recoveryKey?: string;
}

export interface RecoveryAnswer {
  readonly volume: string;
  /** The new recovery key. The node keeps no copy, so this response is your only chance to save one that it generated. */
  readonly recoveryKey: string;
}

export interface UnlockBody {
  readonly key: string;
}

export interface UnlockAnswer {
  readonly volume: string;
  /**
   * True if the TPM could no longer unlock the volume and has been re-enrolled, so that it unlocks the volume from the
   * next boot on.
   */
  readonly boundAnew: boolean;
  /** Problems that occurred after unlocking. The volume is unlocked regardless. */
  readonly problems: readonly string[];
}

export interface RemoveAddonBody {
  readonly confirmation?: string;
}

/** The response of `POST /v1/addons/NAME/remove`, which uninstalls an add-on. */
export interface RemoveAddonAnswer {
  readonly status: "planned" | "removing";
  /** One sentence per PersistentVolumeClaim of the Helm release, saying what will happen to its data. */
  readonly volumes: readonly string[];
  /** The volumes whose data is deleted with the add-on. Absent on 0.2.2. */
  readonly erasedVolumes?: readonly ErasedVolume[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly consequences: readonly string[];
  /** An opaque token. Send it with the next request to execute exactly this plan. */
  readonly confirmation: string;
  readonly operation?: string;
}

export interface RemoveNodeBody {
  readonly node: string;
}

/** Describes what was removed from the cluster for a node. */
export interface RemoveNodeAnswer {
  /** True if the node was a member of etcd. */
  readonly isMember: boolean;
  readonly hasNode: boolean;
  /** The etcd members that remain. */
  readonly controllers: readonly string[];
  /**
   * The remaining members that are down too, if there are any and the node was a member. etcd accepts no new member
   * until they are back or removed.
   */
  readonly silent?: readonly string[];
  /** In a dry run, the volume claims whose data is in the node's `volumes.path`, as `NAMESPACE/NAME`, if there are any. */
  readonly volumeClaims?: readonly string[];
}

export interface MoveMemberBody {
  readonly node: string;
  readonly from: string;
  readonly to: string;
}

export interface MoveMemberAnswer {
  /** False if etcd already had the new address. */
  readonly changed: boolean;
}

export interface AnnounceAnswer {
  /**
   * Whether the virtual IP was announced on the network. False if the node does not hold it or it is an IPv6 address.
   */
  readonly announced: boolean;
}

export interface ControlPlaneAnswer {
  /** The names of the etcd members. They are hostnames unless `k0s.patch` sets other names. */
  readonly members: readonly string[];
  /** The member name of this node. */
  readonly self?: string;
  /** The hostname of the k0s leader, whose add-ons and manifests are in effect. Absent while no leader is elected. */
  readonly leader?: string;
}
