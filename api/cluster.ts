/** Bodies for letting others into the cluster, taking nodes out of use, and keys of volumes. Imported through wire.ts. */
export interface FreeMemberAnswer {
  /** Addresses of controllers whose unfinished join etcd has let go of; usually one, empty where there was none. */
  readonly freed: readonly string[];
}

export interface CordonAnswer {
  readonly node: string;
  /** As it is now. */
  readonly cordoned: boolean;
  /** False: it was so before. */
  readonly changed: boolean;
}

export interface DrainAnswer {
  /** The node. */
  readonly draining: string;
  readonly operation: string;
}

export interface KubeconfigAnswer {
  /** YAML; whoever has it may do anything to the cluster. */
  readonly kubeconfig: string;
  /** `https://HOST:PORT` */
  readonly server: string;
  /** In sentences. */
  readonly warnings: readonly string[];
}

export interface JoinTokenBody {
  readonly role: "worker" | "controller";
  readonly expiry?: string;
}

export interface JoinTokenAnswer {
  readonly token: string;
  /** Its public part, by which the audit and `k0s token invalidate` name it. */
  readonly id: string;
  readonly role: "worker" | "controller";
  /** That the joining node will ask. */
  readonly server: string;
  readonly expiresAt: string;
}

export interface RecoveryAnswer {
  readonly volume: string;
  /** Stored nowhere: this answer is the only place where it ever stands. */
  readonly recoveryKey: string;
}

export interface UnlockAnswer {
  readonly volume: string;
  /** The TPM, which did not open it any more, opens it again from the next boot on. */
  readonly boundAnew: boolean;
  /** The volume is open all the same. */
  readonly problems: readonly string[];
}

/** `POST /v1/addons/NAME/remove`. */
export interface RemoveAddonAnswer {
  readonly status: "planned" | "removing";
  /** Each volume claim of its release, and what becomes of the data; a sentence each. */
  readonly volumes: readonly string[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly consequences: readonly string[];
  /** Opaque; sent back to carry out this very plan. */
  readonly confirmation: string;
  readonly operation?: string;
}
