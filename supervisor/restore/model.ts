/** Defines the dependencies and the plan of a restore, as the API uses them. */
import type { ValidatedBackup } from "../../lib/archive/model.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host, RandomAccessFileIo } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { CertificateId } from "../../lib/pki/model.ts";
import type { StagedBackupRange } from "./datastore/staged.ts";
import type { ResourcesLostByRestore } from "./datastore/removals.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { RestoreRecord } from "../../state/restored.ts";
import type { RestoreUploadReceiver } from "./upload.ts";
import type { VolumeRestoreScope } from "../../api/volume-restore.ts";
import type { RestoreAnswer } from "../../api/restore.ts";
import type { DatastorePreview } from "./datastore/surviving-plan.ts";

export interface RestoreDependencies {
  readonly host: Host;
  readonly state: NodeStateStore;
  readonly paths: NodePaths;
  readonly version: string;
  readonly freeBytes: RandomAccessFileIo["freeBytes"];
  readonly readInventory: () => Promise<Result<DiskInventory, AppError>>;
  /** Parses and fully validates a document given to this node. */
  readonly parse: (
    text: string,
    nowMs: number,
  ) => { readonly findings: readonly Finding[]; readonly document?: Document };
}

export interface RestoreService extends RestoreDependencies {
  readonly upload: RestoreUploadReceiver;
  readonly emit: (line: string) => void;
}

/** A validated restore that is ready to execute. */
export interface PlannedRestore {
  /** The validated backup. `k0s` locates the k0s archive in the staged upload. */
  readonly backup: Omit<ValidatedBackup, "k0s" | "database"> & { readonly k0s: StagedBackupRange };
  readonly restored: RestoreRecord;
  /** The node's hostname after the restore. `text` and `document` are the document it will then run. */
  readonly hostname: string;
  readonly text: string;
  readonly document: Document;
  /** The other controllers that still hold pre-restore data and were reachable during planning. */
  readonly responding: RestoreRecord["former"];
  /** The cluster's current Nodes, or an empty list if the cluster does not respond. */
  readonly nodes: readonly string[];
  /** Present if `document` has `backup.volumes`. */
  readonly volumeScope?: VolumeRestoreScope;
  /** The operator certificates that the backup lists as revoked. */
  readonly revoked: readonly CertificateId[];
  /** The change of k0s, and the warning if it skips minor versions. */
  readonly versions: Pick<RestoreAnswer, "k0s" | "warnings">;
  readonly findings: readonly Finding[];
  /** The objects that k0s will delete because `document` differs from the backup's. */
  readonly removals: ResourcesLostByRestore;
  /** Absent for a node in service. */
  readonly datastore?: DatastorePreview;
}
