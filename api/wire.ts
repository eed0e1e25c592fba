/** Request and response types of the REST API, shared by the server and cctl. Times are ISO 8601 in UTC. */
import type { Disk } from "../lib/core/disk.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { DeviceRef, Role } from "../config/document.ts";
import type { FieldClass } from "../config/schema/meta.ts";
import type { AuditRecord, EventRecord, Operation } from "../state/model.ts";

export type * from "./arrays.ts";
export type * from "./cluster.ts";
export type * from "./node.ts";

export const API_PORT = 7443;

export interface ErrorBody {
  /** A sentence that says what to do. */
  readonly error: string;
  /** Machine-readable: `would-bootstrap`, `claim-first`, `immutable`, `busy`, `patch-overrides`, `coordinated`, … */
  readonly reason?: string;
  readonly problems?: readonly Finding[];
  /** For `reason: immutable`: everything refused, at once. */
  readonly refused?: Refusal;
  /** For `reason: differs`: what of the node is not as the document renders it. */
  readonly differences?: readonly ConfigReason[];
  /** For `reason: busy`: the operation that is running. */
  readonly operation?: string;
}

export type { FieldClass };

export interface FieldChange {
  readonly path: string;
  readonly class: FieldClass;
  /** Secrets as fingerprints; absent when the side does not have it. */
  readonly old?: unknown;
  readonly new?: unknown;
  /** The way to a refused change, where there is one without a reset. */
  readonly hint?: string;
}

export interface Removal {
  /** `addons[metallb]`, `manifests[site]`, … */
  readonly path: string;
  readonly name: string;
  /** How to remove it properly. */
  readonly hint: string;
}

export interface Refusal {
  readonly fields: readonly FieldChange[];
  readonly removed: readonly Removal[];
}

export interface EnrollBody {
  readonly code?: string;
  readonly operatorCA: string;
  readonly document?: string;
  readonly acknowledge?: boolean;
  /** Allows erasing, this one time, data that this node created itself on disks that the document marks with `wipe`. */
  readonly wipeOwn?: boolean;
  /** Secret values by name. For example, `vrrp` is written to `/etc/corium/secrets/vrrp`. */
  readonly secrets?: Readonly<Record<string, string>>;
}

export interface EnrollAnswer {
  readonly enrolled: true;
  /** Fingerprint. */
  readonly operatorCA: string;
  readonly operation?: string;
}

export interface DiskAnswer extends Disk {
  readonly usable: boolean;
  /** Why, or why not. */
  readonly reason: string;
}

/** A disk of a live system: whether Corium could be installed on it, and what that would cost. */
export interface InstallOffer {
  readonly path: string;
  readonly sizeBytes: number;
  readonly model?: string;
  readonly serial?: string;
  readonly wwn?: string;
  /** For the body of POST /v1/install; absent when nothing tells this disk from another one. */
  readonly ref?: DeviceRef;
  readonly isAccepted: boolean;
  /** `wipe`: it holds data. `wipe-own`: it holds an installed Corium. */
  readonly consent: "none" | "wipe" | "wipe-own";
  /** In words; empty for a blank disk. */
  readonly content: string;
  /** Why not; empty when it is accepted. */
  readonly reason: string;
}

export interface InstallOffersAnswer {
  readonly disks: readonly InstallOffer[];
  readonly canMirror: boolean;
}

export interface InstallBody {
  readonly disk: DeviceRef;
  readonly mirror?: DeviceRef;
  readonly wipe?: boolean;
  readonly wipeOwn?: boolean;
}

export interface InstallAnswer {
  readonly installing: true;
  readonly warnings: readonly Finding[];
}

export interface ReplaceAnswer {
  readonly status: "planned" | "replacing";
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly warnings: readonly Finding[];
  readonly operation?: string;
}

export interface ResetBody {
  /** The node's hostname, typed by the user as confirmation. Not required with dryRun. */
  readonly confirm?: string;
  readonly wipeDisks?: boolean;
  readonly destroyCluster?: boolean;
  readonly clone?: boolean;
}

export interface ResetAnswer {
  readonly status: "planned" | "resetting";
  readonly hostname: string;
  /** Each list in words, for people. */
  readonly erased: readonly string[];
  readonly kept: readonly string[];
  /** By this reset, here or in the cluster. */
  readonly left: readonly string[];
  /** Not done, and why. */
  readonly skipped: readonly string[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly operation?: string;
}

export interface ConfigAnswer {
  readonly document: string;
  readonly sha256: string;
  readonly at: string;
  /** For If-Match; the same for every role. If-None-Match takes that of the header. */
  readonly etag: string;
}

/** The document that the node ran before this one. */
export interface PreviousAnswer {
  readonly document: string;
  readonly sha256: string;
  readonly at: string;
  /** Who gave it, in words. */
  readonly by: string;
}

/** What it takes until what is wished is true; the last two: no apply takes it, a reset or another verb does. */
export type EffectClass = "reboot-free" | "restarts-k0s" | "needs-reboot" | "install-time-only" | "unsupported";

export type PendingCode =
  | "document-edited"
  | "secret-changed"
  | "renderer-changed"
  | "address-changed"
  | "k0s-version"
  | "handover"
  /** A change has been applied but not confirmed, and may still be rolled back. */
  | "awaiting-confirmation";

export type DriftCode =
  "file-changed" | "file-missing" | "unit-changed" | "array-changed" | "mount-changed" | "link-changed" | "hostname";

/** Why the node is pending or drifted. */
export interface ConfigReason {
  readonly code: PendingCode | DriftCode;
  readonly message: string;
  /** File, unit, mount point, or name of the array or link. */
  readonly path?: string;
  /** The class of the pending change. */
  readonly class?: EffectClass;
  /** A file's unified diff, from what was recorded to what is there, without secrets. */
  readonly diff?: string;
}

export interface ConfigStatusAnswer {
  /** `pending`: something else is wished than what was applied. `drifted`: not that, but the node differs from it. */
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
  /**
   * YAML with only the blocks `addons`, `manifests`, `k0s`, `upgrades` and `backup`, to merge into the node's current
   * document. Omitting `addons`, `manifests` or `k0s` removes that block; omitting `upgrades` or `backup` keeps it.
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
   */
  readonly move?: { readonly address?: string };
  /**
   * A duration such as `30s` or `2m`. The node rolls the change back unless the operation is confirmed within this time
   * after it is applied.
   */
  readonly confirmWithin?: string;
  /** Acknowledges that `k0s.patch` overrides settings that Corium manages. */
  readonly acknowledge?: boolean;
  /**
   * Secret values by name. For example, `vrrp` is written to `/etc/corium/secrets/vrrp`. If only secrets are sent, the
   * document is unchanged and bootstrap continues with them.
   */
  readonly secrets?: Readonly<Record<string, string>>;
}

export interface ApplyAnswer {
  /**
   * `applied`: it became the node's answer before bootstrap. `written`: it waits to be confirmed, see `coordinated`;
   * `awaiting-confirmation`: it is made, see `confirmWithin`.
   */
  readonly status: "applied" | "reconciled" | "unchanged" | "planned" | "written" | "awaiting-confirmation";
  readonly role?: Role;
  readonly fields: readonly FieldChange[];
  /** Units that restart, or restarted. */
  readonly restarted: readonly string[];
  /** Unified diffs of rendered files, without secrets. */
  readonly files: readonly { readonly path: string; readonly diff: string }[];
  /** What a person would notice, in sentences. */
  readonly consequences: readonly string[];
  readonly warnings: readonly Finding[];
  readonly etag?: string;
  readonly operation?: string;
  /** The control plane, for `coordinated` and `inTurn`, on a controller whose k0s can say it. */
  readonly controlPlane?: ControlPlaneAnswer;
  /** For `inTurn`: the address by which the others have this controller in `ha.unicastPeers`. */
  readonly unicastSourceIp?: string;
  /** For `move`. */
  readonly move?: { readonly from?: string; readonly to: string };
  /** Names of the secrets that the node took with it. */
  readonly secrets?: readonly string[];
  /** For a dry run: names of secrets that the document wants from a file which is not on the node. */
  readonly missingSecrets?: readonly string[];
}

/** What the cluster had of the node. */
export interface RemoveNodeAnswer {
  /** A member of etcd. */
  readonly isMember: boolean;
  readonly hasNode: boolean;
  /** The members of etcd that stay. */
  readonly controllers: readonly string[];
}

export interface AnnounceAnswer {
  /** False where the node does not hold the address, or that is of IPv6. */
  readonly announced: boolean;
}

export interface HandoverAnswer {
  /** `unchanged`: it was handed over before. */
  readonly status: "planned" | "handing-over" | "unchanged";
  readonly stack: string;
  /** Where the files are kept. */
  readonly keptAt: string;
  /** Units that stop and start again. */
  readonly restarts: readonly string[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly operation?: string;
  /** Where there may be other controllers. */
  readonly controlPlane?: ControlPlaneAnswer;
}

export interface CaNonceAnswer {
  /** Signed by a key of the new CA it is the proof of POST /v1/ca/rotate. */
  readonly nonce: string;
}

export interface CancelAnswer {
  /** The operation, whose files are as before. */
  readonly cancelled: string;
}

/** What became of an apply that waited: it went on, or it was taken back. */
export type ResumeAnswer = ApplyAnswer | CancelAnswer;
export type RetryAnswer = { readonly retried: string };

/** `operation` succeeds with the next boot; it is absent where a bootstrap waits. */
export type RebootAnswer = { readonly rebooting: true; readonly operation?: string };
export type ShutdownAnswer = { readonly shuttingDown: true; readonly operation?: string };

export interface ControlPlaneAnswer {
  /** The members of etcd: host names, unless a patch gives others. */
  readonly members: readonly string[];
  /** Which of them this node is. */
  readonly self?: string;
  /** Host name of the one whose add-ons and manifests count now; absent between two elections. */
  readonly leader?: string;
}

export interface ServiceAnswer {
  readonly unit: string;
  readonly activeState: string;
  readonly subState: string;
  readonly restarts: number;
  readonly isRestartable: boolean;
}

export interface LogLine {
  readonly at: string;
  /** `kernel` for the kernel, and the program's name for what ran in no unit. */
  readonly unit: string;
  readonly message: string;
  /** What the text says where it says one, else the journal's priority. A node of the first release has none. */
  readonly level?: "debug" | "info" | "warning" | "error";
  /** As `after` it asks for the lines that follow this one. A node of the first release has none. */
  readonly cursor?: string;
}

/**
 * Between the lines of a stream that was asked for with `heartbeat=true`, and of no other; its first line is one.
 * `end`: all that was asked for has been sent. A stream that stops without it was cut off.
 */
export interface StreamMark {
  readonly mark: "heartbeat" | "end";
  /** How far the node has looked, also where it found nothing to send. */
  readonly after?: string;
}

/** `synchronized`: a time server keeps it. `latest`: a later time, that this node had confirmed once. */
export type TimeAnswer = { readonly now: string; readonly synchronized: boolean; readonly latest?: string };
/** `next`: there are older ones; as `after` it asks for them. */
export interface OperationAnswer extends Operation {
  /** While a change waits to be confirmed: how long until it is taken back, and whether only the new CA can keep it. */
  readonly confirmation?: { readonly leftMs: number; readonly needsNewCa: boolean };
}

export type OperationsAnswer = { readonly operations: readonly Operation[]; readonly next?: string };
export type DisksAnswer = { readonly disks: readonly DiskAnswer[] };
export type ServicesAnswer = { readonly services: readonly ServiceAnswer[] };
export type EventsLine = EventRecord;
export type AuditLine = AuditRecord;

/** What a registry says to the password that a node pulls with. `unknown` is no proof either way. */
export type LoginAnswer =
  { readonly verdict: "accepted" } | { readonly verdict: "refused" | "unknown"; readonly why: string };
