/** API types for reading, applying and confirming a node's configuration. Import them through wire.ts. */
import type { Role } from "../config/document.ts";
import type { FieldClass } from "../config/schema/meta.ts";
import type { KeptVolume } from "../k0s/volumes/keep/model.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { ControlPlaneAnswer } from "./cluster.ts";
import type { FirstBootPlan } from "./first-boot.ts";
import type { KubernetesNodePlan } from "./labels.ts";
import type { ExpectedCluster } from "./datastore-disk.ts";
import type { RestorePreferences } from "./restore-conflict.ts";

export type { FieldClass };

export interface FieldChange {
  readonly path: string;
  readonly class: FieldClass;
  /** The previous value, absent if the field was not set (likewise `new`). Secrets are shown as fingerprints. */
  readonly old?: unknown;
  readonly new?: unknown;
  /** Explains how to make a refused change without resetting the node, if that is possible. */
  readonly hint?: string;
}

export interface Removal {
  /** The path of the removed entry, such as `addons[metallb]` or `manifests[site]`. */
  readonly path: string;
  readonly name: string;
  /** Explains how to remove the entry properly. */
  readonly hint: string;
}

export interface Refusal {
  readonly fields: readonly FieldChange[];
  readonly removed: readonly Removal[];
}

export interface ConfigAnswer {
  readonly document: string;
  readonly sha256: string;
  readonly at: string;
  /**
   * The value to send in If-Match; it is the same for every role. For If-None-Match, use the ETag response header
   * instead.
   */
  readonly etag: string;
  /** The values that the cluster keeps instead of the defaults, by field. Absent on 0.2.2. */
  readonly inherited?: Readonly<Record<string, unknown>>;
}

/** The document that was applied before the current one. */
export interface PreviousAnswer {
  readonly document: string;
  readonly sha256: string;
  readonly at: string;
  /** A description of who submitted the document. */
  readonly by: string;
}

/**
 * What is needed for a change to take effect. Changes of class `install-time-only` or `unsupported` cannot be applied;
 * they need a reset or a dedicated command.
 */
export type EffectClass = "reboot-free" | "restarts-k0s" | "needs-reboot" | "install-time-only" | "unsupported";

export type PendingCode =
  | "document-edited"
  | "secret-changed"
  | "renderer-changed"
  | "address-changed"
  /** The node has moved to another address, but its running pods still use the old one. */
  | "moved"
  | "k0s-version"
  | "handover"
  /** A change has been applied but not confirmed, and may still be rolled back. */
  | "awaiting-confirmation";

export type DriftCode =
  | "file-changed"
  | "file-missing"
  | "unit-changed"
  | "array-changed"
  | "mount-changed"
  | "link-changed"
  | "firewall-changed"
  /** The labels or taints of the Kubernetes Node differ from the document, or a change could not be verified. */
  | "kubernetes-node-changed"
  | "hostname";

/** One reason why the node's configuration state is pending or drifted. */
export interface ConfigReason {
  readonly code: PendingCode | DriftCode;
  readonly message: string;
  /** The affected file, unit, mount point, RAID array or network link. */
  readonly path?: string;
  /** What is needed for the pending change to take effect. */
  readonly class?: EffectClass;
  /** A unified diff from the file's recorded contents to its current contents, with secrets redacted. */
  readonly diff?: string;
}

export interface ConfigStatusAnswer {
  /**
   * `pending`: the desired configuration differs from the one last applied. `drifted`: nothing is pending, but the node
   * no longer matches the applied configuration.
   */
  readonly state: "unconfigured" | "in-sync" | "pending" | "drifted";
  readonly reasons: readonly ConfigReason[];
  readonly etag?: string;
}

export interface AdoptBaselineBody {
  /** The document that was last applied to the node. */
  readonly document: string;
}

export interface AdoptAnswer {
  readonly status: "planned" | "adopted";
  readonly warnings: readonly Finding[];
  readonly operation?: string;
}

/** The request body for applying a configuration. Set exactly one of `document` and `blocks`. */
export interface ApplyBody {
  readonly document?: string;
  /** What the first boot does with a datastore on a reused disk. Only the subject `datastore` itself counts. */
  readonly prefer?: RestorePreferences;
  /** Makes the first boot stop unless a datastore on a reused disk is the newest of this cluster. */
  readonly expectedCluster?: ExpectedCluster;
  /**
   * YAML with only the blocks `addons`, `manifests`, `volumes`, `k0s`, `kubernetes`, `upgrades` and `backup`, to
   * merge into the node's current document. Omitting `upgrades` or `backup` keeps that block; omitting another one removes it.
   */
  readonly blocks?: string;
  /**
   * Set when applying the change to all controllers together. The files are written now, and k0s restarts when the
   * operation is confirmed.
   */
  readonly coordinated?: boolean;
  /**
   * Set when applying a shared change to one node after another. A controller then reports the other controllers and
   * waits for them.
   */
  readonly inTurn?: boolean;
  /**
   * New secret values, keyed by field path without the `From` suffix, such as `ha.authPass` or
   * `wireguard[wg0].privateKey`. A secret that is read from a file under `/etc/corium/secrets` is written with the
   * change and rolled back with it. Any other source, or the document itself, must already hold the new value. `null`
   * regenerates a key that uses `generateKey`.
   */
  readonly rotate?: Readonly<Record<string, string | null>>;
  /**
   * Changes the node's cluster address as part of this apply. The new address is `address`, or by default the one that
   * a first boot with this document would choose. Requires `confirmWithin`.
   * A dry run with `skipQuorumCheck` does not require the other controllers to be reachable yet.
   * With `withCluster`, all machines move to another subnet, one after the other. The document may then change
   * `cluster.endpoint` and `ha.virtualIP`, and a worker switches to `apiHost`, which a controller's dry run returns.
   */
  readonly move?: {
    readonly address?: string;
    readonly skipQuorumCheck?: boolean;
    readonly withCluster?: { readonly apiHost?: string };
  };
  /**
   * Gives a running cluster a shared endpoint as part of this apply. On the cluster's only controller, the document may
   * then add `ha` and change `cluster.endpoint`. A worker switches to `endpoint`, by default its `cluster.endpoint`.
   */
  readonly grow?: { readonly endpoint?: string };
  /**
   * Lets this apply add or remove WireGuard interfaces that Kubernetes does not run over, or change their `address`,
   * `listenPort` or `mtu`. Requires `confirmWithin`.
   */
  readonly tunnel?: boolean;
  /**
   * A duration such as `30s` or `2m`. The node rolls the change back unless the operation is confirmed within this time
   * after it is applied.
   */
  readonly confirmWithin?: string;
  /** The `firstBoot.confirmation` of a dry run. The node refuses if its document or its disks have changed since. */
  readonly confirmation?: string;
  /** Acknowledges that `k0s.patch` overrides settings that Corium manages. */
  readonly acknowledge?: boolean;
  /** The manifest stacks from which the document may drop objects, which k0s then deletes. */
  readonly prune?: readonly string[];
  /**
   * Secret values by name. For example, `vrrp` is written to `/etc/corium/secrets/vrrp`. If only secrets are sent, the
   * document is unchanged and bootstrap continues with them.
   */
  readonly secrets?: Readonly<Record<string, string>>;
}

/** A WireGuard interface that an apply adds, removes or recreates. */
export interface TunnelChange {
  readonly name: string;
  readonly action: "add" | "remove" | "change";
  /** The public key that the node has generated for a new interface. Absent in a dry run. */
  readonly publicKey?: string;
}

/**
 * How a secret compares with the node's. `former`: the node had this value and has replaced it. `new`: it has never had
 * it. `different`: it has no record of its earlier values. `stored`: it has the value, but still uses another.
 * `missing`: it has no such secret.
 */
export type SecretComparison = "same" | "new" | "former" | "different" | "stored" | "missing";

export interface ApplyAnswer {
  /**
   * `applied`: the node is not bootstrapped yet and will use this document. `written`: the files are written and take
   * effect on confirmation (see `coordinated`). `awaiting-confirmation`: the change is live and rolls back unless
   * confirmed (see `confirmWithin`).
   */
  readonly status: "applied" | "reconciled" | "unchanged" | "planned" | "written" | "awaiting-confirmation";
  readonly role?: Role;
  readonly fields: readonly FieldChange[];
  /** The systemd units that the change restarts or has restarted. */
  readonly restarted: readonly string[];
  /** Unified diffs of the generated files, with secrets redacted. */
  readonly files: readonly { readonly path: string; readonly diff: string }[];
  /** Human-readable descriptions of the change's noticeable effects. */
  readonly consequences: readonly string[];
  readonly warnings: readonly Finding[];
  /** The values that the cluster keeps instead of the defaults, each with the line that changes it. */
  readonly inherited?: readonly string[];
  readonly etag?: string;
  readonly operation?: string;
  /** After an apply, the volumes whose claim a changed add-on no longer has. */
  readonly keptVolumes?: readonly KeptVolume[];
  /**
   * The control plane's members, for `coordinated` and `inTurn` requests. Present only on a controller whose k0s can
   * report them.
   */
  readonly controlPlane?: ControlPlaneAnswer;
  /** For `inTurn` requests, the address under which the other controllers list this one in `ha.unicastPeers`. */
  readonly unicastSourceIp?: string;
  /** For `move` requests, the node's old and new cluster addresses. */
  readonly move?: {
    readonly from?: string;
    readonly to: string;
    /** The peer addresses of the other etcd members. */
    readonly otherControllers?: readonly string[];
    /** The node's hostname, if the peer address of its etcd member changes. */
    readonly etcdMember?: string;
    /** Set if k0s cannot start at the old address. */
    readonly stopped?: boolean;
    /** Set if running pods keep the old address until the node reboots. */
    readonly needsReboot?: boolean;
  };
  /** For a controller's move `withCluster`, the host at which the workers reach the cluster afterward. */
  readonly apiHost?: string;
  /** The address of a DHCP lease that was added at the console, if the node loses it with this change. */
  readonly endingLease?: string;
  /** For `grow` requests, the new endpoint. Absent if the node already uses it. */
  readonly grow?: { readonly endpoint: string };
  /** For `tunnel` requests, the changed interfaces. Absent if there are none. */
  readonly tunnels?: readonly TunnelChange[];
  /** The changes to the labels and taints of the node's Kubernetes Node. Absent if there are none. */
  readonly kubernetesNode?: KubernetesNodePlan;
  /** The names of the secrets that the node stored with this request. */
  readonly secrets?: readonly string[];
  /** In a dry run, the names of the secrets that the document reads from files that do not exist on the node. */
  readonly missingSecrets?: readonly string[];
  /** In a dry run that sends only secrets to a node in service, the result of comparing each, by name. */
  readonly comparedSecrets?: Readonly<Record<string, SecretComparison>>;
  /**
   * In a dry run before bootstrap, what the installation and the first boot would do on this machine. Also present
   * when a live system accepts a document without `install`.
   */
  readonly firstBoot?: FirstBootPlan;
  /** A description of each disk that the accepted document selects. The node erases no other disk for it. */
  readonly boundDisks?: readonly string[];
}

export interface HandoverAnswer {
  /** The state of the handover. `unchanged` means that the stack had already been handed over. */
  readonly status: "planned" | "handing-over" | "unchanged";
  readonly stack: string;
  /** The directory where the stack's manifest files are kept after the handover. */
  readonly keptAt: string;
  /** The systemd units that the handover restarts. */
  readonly restarts: readonly string[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly operation?: string;
  /** The control plane's members. Present if the cluster may have other controllers. */
  readonly controlPlane?: ControlPlaneAnswer;
}

export interface RotateCaBody {
  readonly operatorCA: string;
  readonly proof: { readonly certificate: string; readonly signature: string };
}

export interface CaNonceAnswer {
  /** Sign this nonce with a key of the new CA, and send the signature as the proof in `POST /v1/ca/rotate`. */
  readonly nonce: string;
}

export interface CancelAnswer {
  /** The ID of the cancelled operation. The files that it changed have been restored. */
  readonly cancelled: string;
}

/** The outcome of an apply that was waiting for confirmation: it either continued or was rolled back. */
export type ResumeAnswer = ApplyAnswer | CancelAnswer;
