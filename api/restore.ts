/** API types for restoring a backup. */
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import type { RestoreConflict, RestorePreferences } from "./restore-conflict.ts";
import type { VolumeKeysBody, VolumeRestoreScope } from "./volume-restore.ts";
import type { K0sChange } from "../lib/bundle/k0s-change.ts";

/** The response of `PUT /v1/restore/backup`, which uploads a backup to restore. */
export interface UploadAnswer {
  readonly receivedBytes: number;
}

/** The request body of `POST /v1/restore`. */
export interface RestoreBody {
  /** The SHA-256 of the complete uploaded backup. */
  readonly sha256: string;
  /**
   * A document to use instead of the one in the backup. Applies only to a machine that is waiting for its first
   * document.
   */
  readonly document?: string;
  /** How a first boot restores the data of volumes. Without this, it restores none. */
  readonly volumes?: VolumeKeysBody;
  /** Restores an isolated copy that cannot affect the original. */
  readonly rehearse?: boolean;
  readonly prefer?: RestorePreferences | undefined;
}

/** What the isolation of a rehearsal blocks, and what the node itself may still reach. */
export interface RehearsalPlan {
  readonly blocked: readonly string[];
  readonly reachable: readonly string[];
  /** The workloads that the rehearsal does not wait for. */
  readonly untested: readonly string[];
}

/** The backup that a rehearsal has restored. */
export interface RehearsalStatus {
  readonly cluster: string;
  readonly backupAt: string;
}

export interface StaleController {
  readonly name: string;
  readonly address: string;
}

export interface RestoreAnswer {
  readonly status: "planned" | "restoring";
  /**
   * The node's state at the start of the restore. `in-service`: the restore runs as an operation of kind `restore`.
   * `first-boot`: it runs as part of the next `bootstrap` operation.
   */
  readonly onto: "in-service" | "first-boot";
  /** The node's hostname after the restore. */
  readonly hostname: string;
  readonly backup: {
    readonly at: string;
    readonly hostname: string;
    readonly cluster: string;
    /** The Nodes and workloads that were down when the backup was made. Absent if that is unknown. */
    readonly notRunning?: readonly string[];
  };
  /** Present if the node's k0s is not the backup's. */
  readonly k0s?: K0sChange;
  readonly lost: readonly string[];
  readonly kept: readonly string[];
  /** The fields in which the node's document differs from the backup's. Absent if there are none. */
  readonly documentChanges?: readonly string[];
  /** Where the backup disagrees with the document or with a disk. Absent if it does not. */
  readonly conflicts?: readonly RestoreConflict[];
  readonly warnings: readonly string[];
  /**
   * The other controllers from before the restore, which must be powered off or reset first. A dry run reports which of
   * them still respond; a real restore is refused while any does.
   */
  readonly former: readonly (StaleController & { readonly isAnswering: boolean })[];
  /** True if other nodes can join the restored cluster as controllers. */
  readonly isJoinable: boolean;
  /**
   * True if etcd's data is on a data disk. Resetting the old controllers then leaves that data in place unless the
   * reset wipes their disks.
   */
  readonly isOnDataDisk: boolean;
  /** A joining controller deals with such data itself. */
  readonly checksDataDisks: true;
  /** The names of the secrets that the document reads from files. A controller that rejoins needs them too. */
  readonly secrets?: readonly string[];
  /**
   * The time allowed for workloads to come back after the data is restored. Follow the progress with `GET /v1/restore`.
   */
  readonly workloadTimeoutSeconds?: number;
  /** Present if the document has `backup.volumes`. Pass it to `POST /v1/volume-restore/plan`. */
  readonly volumeScope?: VolumeRestoreScope;
  /** Present if the restore is a rehearsal. */
  readonly rehearsal?: RehearsalPlan;
  readonly operation?: string;
}

/** The request body of the routes under `/v1/restore/stored`, which read the destinations of a document. */
export interface StoredBackupsBody {
  readonly document: string;
  /** The secrets that the document needs to reach its destinations. They are not stored. */
  readonly secrets: Readonly<Record<string, string>>;
}

/** The fields of a backup's `manifest.json` that decide whether it fits a machine. Other fields are ignored. */
export interface BackupSummary {
  readonly release: string;
  readonly k0sVersion: string;
  readonly stateSchema: number;
  readonly machineId: string;
  readonly cluster: { readonly name: string; readonly id: string };
  readonly datastore: "etcd" | "sqlite";
  readonly encryptedSecrets?: boolean;
  readonly inherited?: Readonly<Record<string, unknown>>;
  readonly addresses: RecordedNodeIps;
  readonly controllers: readonly { readonly name: string; readonly address?: string; readonly isSelf: boolean }[];
  readonly addons?: readonly string[];
}

/** The files of `contentFrom` and `valuesFrom` by name, as the backup has them and as the machine will get them. */
export type ComparedSecretContent = Readonly<Record<"before" | "after", Readonly<Record<string, string>>>>;

/** The request body of `POST /v1/restore/prepare`. */
export interface PrepareRestoreBody {
  /** The document that the machine will get. */
  readonly document: string;
  readonly backup: {
    readonly name: string;
    /** The SHA-256 of the decrypted backup, as `POST /v1/restore` takes it. */
    readonly sha256: string;
    readonly manifest: BackupSummary;
    /** The document in the backup. */
    readonly document: string;
  };
  readonly secretContent?: ComparedSecretContent | undefined;
  /** Affects only the response. The first boot takes the choices that come with its document. */
  readonly prefer?: RestorePreferences | undefined;
}

export type PrepareRestoreAnswer = Pick<
  RestoreAnswer,
  "k0s" | "lost" | "documentChanges" | "conflicts" | "warnings" | "former"
> &
  Partial<Pick<RestoreAnswer, "kept">>;

/** The request body of `POST /v1/restore/rehearsal-plan`. */
export interface RehearsalPlanBody extends Pick<PrepareRestoreBody, "secretContent"> {
  /** The document that the real restore would use. */
  readonly document: string;
  readonly backup: Omit<PrepareRestoreBody["backup"], "manifest"> & {
    readonly manifest: BackupSummary & { readonly nodeAddresses?: readonly string[] | undefined };
  };
}

export type RehearsalPlanAnswer = Pick<RestoreAnswer, "k0s" | "lost" | "conflicts" | "warnings"> & {
  readonly rehearsal: RehearsalPlan;
};

/** The backup that a first boot waits for, or has restored. */
export interface AwaitedRestore {
  readonly backup: string;
  readonly clusterID: string;
  /** True while the first boot waits for the upload. It does so again if the power fails before the backup is unpacked. */
  readonly isUploadDue?: true;
  /** True if k0s uses the datastore that has survived on a data disk, instead of the backup's. */
  readonly usesDisk?: true;
}

/** Lets cctl continue the restore of a new machine whose document has `backup.volumes`, or a rehearsal. */
export interface FirstBootRestore {
  /** The SHA-256 of the uploaded backup. */
  readonly sha256: string;
  readonly answer: RestoreAnswer;
  /** The first boot, while it runs. */
  readonly operation?: string;
}

/**
 * The response of `POST /v1/restore/overrule`, which unfences a controller so that it starts with its pre-restore data.
 */
export interface OverruleAnswer {
  readonly starting: true;
  /** Why the destination of the volumes' copies does not know of the unfencing. The next volume backup tells it. */
  readonly notRecorded?: string;
}

export interface GreetingBody {
  readonly text: string;
  readonly mac: string;
}

/**
 * The response of `POST /v1/restore/greeting`, which controllers use to detect a restore. It is authenticated with a
 * MAC in the same way as the request.
 */
export type GreetingAnswer = { readonly text: string; readonly mac: string };

/** The response of `GET /v1/restore`, which reports whether workloads are running again after the last restore. */
export interface RestoreProgress {
  /** `none`: no backup has been restored on this node. `overdue`: workloads are still not running after the timeout. */
  readonly state: "none" | "waiting" | "overdue" | "finished";
  /** The Nodes and workloads that are not running yet, each with the reason. */
  readonly missing: readonly string[];
  /** What you can do about the missing workers, or in a rehearsal about workloads that were already down. */
  readonly hints: readonly string[];
  /**
   * The pods that are not waited for: after `cctl cluster recover`, those whose volumes were on lost controllers, and in
   * a rehearsal, further replicas that cannot be scheduled on one machine.
   */
  readonly stranded?: readonly string[];
  /** What is not running, but is not waited for because it was already down when the backup was made. */
  readonly alreadyDown?: readonly string[];
  /** The time from the start of a rehearsal until its workload ran. */
  readonly durationSeconds?: number;
  readonly firstBoot?: FirstBootRestore;
}

/** The response of `GET /v1/restore/quorum`, which a controller can give without quorum. */
export interface QuorumAnswer {
  /** True if etcd has just served a request that needs quorum. */
  readonly hasQuorum: boolean;
  /** The voting members that this controller knows. Without quorum, the list may be out of date. */
  readonly members: readonly {
    readonly name: string;
    readonly address: string;
    readonly isSelf: boolean;
    /** True if the member has just responded to this controller. */
    readonly isUp: boolean;
  }[];
  /**
   * The claims that are bound to a directory on one node, as this controller last saw them with quorum. Absent if it has
   * never listed them.
   */
  readonly volumes?: readonly {
    /** `NAMESPACE/CLAIM`. */
    readonly name: string;
    readonly path: string;
    readonly node: string;
    readonly pods: readonly string[];
  }[];
}
