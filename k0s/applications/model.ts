/** The objects that make up an application, and the record that a stopped workload carries. */

/** Holds a `StopRecord`. It is written by the patch that stops the workload, so that neither exists without the other. */
export const STOP_ANNOTATION = "corium/stopped";
/** A stopped DaemonSet selects this label, which no Node has. */
export const STOP_NODE_LABEL = "corium/stopped";

export const STOPPABLE_KINDS = ["Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "CronJob", "Job"] as const;
export type StoppableKind = (typeof STOPPABLE_KINDS)[number];

export interface StopHolder {
  /** Names what the workload is stopped for. */
  readonly holder: string;
  /** The command that continues after an interruption. */
  readonly command: string;
}

export interface StopRecord extends StopHolder {
  readonly replicas?: number;
  /** Set if a StatefulSet had `whenScaled: Delete`, which is `Retain` while it is stopped. */
  readonly deletesClaims?: true;
}

export interface OwnerReference {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
  readonly isController: boolean;
}

export interface ClusterObject {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  /** The Helm release that created the object, as `NAMESPACE/NAME`. */
  readonly release: string | undefined;
  /** The manifest stack that created the object. */
  readonly stack: string | undefined;
  readonly owners: readonly OwnerReference[];
}

export interface Workload extends ClusterObject {
  /** `KIND NAMESPACE/NAME`. */
  readonly id: string;
  readonly kind: StoppableKind;
  readonly images: Readonly<Record<string, string>>;
  /** Changes with the command, the arguments or the environment of a container. */
  readonly commandDigest: string;
  /** The claims that its pod template names, as `NAMESPACE/NAME`. */
  readonly claims: readonly string[];
  /** The names of a StatefulSet's claims, up to the ordinal. */
  readonly claimPrefixes: readonly string[];
  /** True if it starts no pods: it has no replicas, is suspended, or selects no Node. */
  readonly isStopped: boolean;
  /** True for a Job that has completed or failed. */
  readonly isFinished: boolean;
  readonly isHelmHook: boolean;
  readonly record: StopRecord | undefined;
}

export interface Pod extends ClusterObject {
  readonly claims: readonly string[];
  readonly isDeleted: boolean;
  readonly hasEnded: boolean;
}

/** Identifies an application's objects. A field is undefined if the document has no add-on, or no stack, of its name. */
export interface ApplicationSource {
  readonly release: { readonly namespace: string; readonly name: string } | undefined;
  readonly stack: string | undefined;
}

export interface ClusterObjects {
  readonly workloads: readonly Workload[];
  /** The PersistentVolumeClaims, as the API lists them. */
  readonly claims: readonly unknown[];
  readonly pods: readonly Pod[];
}

export const formatObjectName = ({ namespace, name }: Pick<ClusterObject, "namespace" | "name">): string =>
  `${namespace}/${name}`;
