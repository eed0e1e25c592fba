/**
 * Defines the contents of a backup. The manifest is a stable format: fields may be added, and any other change must
 * increase `BACKUP_FORMAT_VERSION`.
 */
import { z } from "zod";
import type { ByteRange, RereadablePayload } from "../core/byte-stream.ts";

/** Format 2 is format 1 with `encryptedSecrets`. Its number makes the releases that could not read them refuse it. */
export const BACKUP_FORMAT_VERSION = 2;

/** The maximum size of an encrypted backup file. S3 accepts no more than this in a single request. */
export const MAX_BACKUP_BYTES = 5 * 1024 ** 3;

/**
 * The maximum unpacked size of the k0s archive. A ustar header cannot describe a larger file, and etcd advises against
 * a larger database.
 */
export const MAX_K0S_ARCHIVE_UNPACKED_BYTES = 8 * 1024 ** 3 - 1;

/**
 * The maximum total size of the document and the node's own files in a backup. They are limited because they are held
 * in memory.
 */
export const MAX_BACKUP_NODE_FILES_BYTES = 64 * 1024 ** 2;

const optionalText = z.string().exactOptional();

export const backupManifestSchema = z.object({
  format: z.int(),
  /** The Corium version that created the backup. */
  release: z.string(),
  k0sVersion: z.string(),
  /** The number of the last migration applied to Corium's database. */
  stateSchema: z.int(),
  /** The time the backup started, according to the node's clock. */
  at: z.iso.datetime(),
  hostname: z.string(),
  machineId: z.string(),
  role: z.enum(["single", "controller", "controller+worker"]),
  /**
   * `id` is the hash of the cluster's CA (`computeClusterId`). It is the same on every controller and survives a
   * restore.
   */
  cluster: z.object({ name: z.string(), id: z.string() }),
  datastore: z.enum(["etcd", "sqlite"]),
  /** True if the datastore may hold Secrets that `kubernetes.encryptSecrets` has encrypted. */
  encryptedSecrets: z.boolean().exactOptional(),
  /** The values that the cluster has instead of the defaults. Absent in the backups of releases before 0.3. */
  inherited: z.record(z.string(), z.unknown()).readonly().exactOptional(),
  /** The IP addresses recorded in the node's baseline. */
  addresses: z.object({
    apiAddress: optionalText,
    peerAddress: optionalText,
    nodeIp: optionalText,
    secondNodeIp: optionalText,
    unicastSourceIp: optionalText,
  }),
  /** The etcd members with their peer addresses, including this node. With SQLite the list holds only this node. */
  controllers: z.array(z.object({ name: z.string(), address: optionalText, isSelf: z.boolean() })),
  /** True if the node's etcd had no quorum, so that the data may be older than `at`. */
  withoutQuorum: z.boolean().exactOptional(),
  /** The time of the controller's first boot, last restore or last unfencing. Absent in the backups of older releases. */
  dataSinceMs: z.number().exactOptional(),
  /** The names of the cluster's Nodes. Absent if the Kubernetes API did not respond. */
  nodes: z.array(z.string()).exactOptional(),
  /** The Nodes' addresses, which a rehearsal blocks. Also absent in the backups of older releases. */
  nodeAddresses: z.array(z.string()).exactOptional(),
  /**
   * The names of the installed add-ons, which a restore compares with its document. Absent if the Kubernetes API did
   * not respond.
   */
  addons: z.array(z.string()).exactOptional(),
  /**
   * The Nodes and workloads that were already down at backup time, so a restore does not wait for them. Absent if the
   * Kubernetes API did not respond.
   */
  notRunning: z.array(z.string()).exactOptional(),
  /** The files that `k0s.patch` names and Corium does not manage. Absent if there are none. */
  unmanagedFiles: z.array(z.string()).readonly().exactOptional(),
  /** The volumes of the default StorageClass. Absent without `backup.volumes`, or if the Kubernetes API did not respond. */
  volumes: z.array(z.object({ path: z.string(), node: z.string() })).exactOptional(),
  /** The names of the machines whose volumes this node has taken over. */
  predecessors: z.array(z.string()).exactOptional(),
  /** The SHA-256 of every archive member except the manifest, keyed by member name. */
  digests: z.record(z.string(), z.string()),
});

export type BackupManifest = Readonly<z.infer<typeof backupManifestSchema>>;

/**
 * The manifest fields that describe the node and its cluster. The remaining fields are computed from the backup's
 * content.
 */
export type BackupMetadata = Omit<BackupManifest, "format" | "digests">;

export interface BackedUpNodeFile {
  /** The file's original path on the node. It is absolute and contains no `.` or `..`. */
  readonly path: string;
  readonly mode: number;
  readonly content: Uint8Array;
}

export interface BackupContent {
  /** The archive that `k0s backup` wrote and `k0s restore` reads, without image bundles. */
  readonly k0s: RereadablePayload;
  /**
   * A single-file snapshot of Corium's database. In the snapshot, the operation that created the backup is still marked
   * as running.
   */
  readonly database: RereadablePayload;
  /** The text of the node's last applied document (the baseline). */
  readonly document: string;
  /**
   * The node's secrets and keys: the persisted part of `/etc`, and the `api`, `luks` and `ssh` subdirectories of the
   * state directory.
   */
  readonly files: readonly BackedUpNodeFile[];
}

/** The datastore kind and unpacked size of a validated k0s archive. */
export interface K0sArchiveSummary {
  readonly datastore: BackupManifest["datastore"];
  readonly unpackedBytes: number;
}

/**
 * A backup that passed validation. Its large members are byte ranges in the decrypted archive rather than data in
 * memory.
 */
export interface ValidatedBackup extends Pick<BackupContent, "document" | "files"> {
  readonly manifest: BackupManifest;
  readonly k0s: ByteRange & K0sArchiveSummary;
  readonly database: ByteRange;
}
