/** What a backup holds. Its manifest is a promise: fields are only added, and anything else raises `BACKUP_FORMAT`. */
import { z } from "zod";
import type { ByteRange, Payload } from "../core/byte-stream.ts";

export const BACKUP_FORMAT = 1;

/** The size of the encrypted file. S3 takes no more in one request. */
export const MAX_BACKUP_BYTES = 5 * 1024 ** 3;

/** The size of k0s's archive when it is unpacked. A ustar header can't state a larger file, and etcd advises against more. */
export const MAX_UNPACKED_BYTES = 8 * 1024 ** 3 - 1;

/** The total size of the document and the node's own files, which are held in memory. */
export const MAX_FILES_BYTES = 64 * 1024 ** 2;

const optionalText = z.string().exactOptional();

export const manifestSchema = z.object({
  format: z.int(),
  /** Corium's version. */
  release: z.string(),
  k0sVersion: z.string(),
  /** The number of the database's last migration. */
  stateSchema: z.int(),
  /** When it was begun, by the node's clock. */
  at: z.iso.datetime(),
  hostname: z.string(),
  machineId: z.string(),
  role: z.enum(["single", "controller", "controller+worker"]),
  /** `id` is `clusterIdOf` its CA: the same on every controller, and after a restore. */
  cluster: z.object({ name: z.string(), id: z.string() }),
  datastore: z.enum(["etcd", "sqlite"]),
  /** The baseline's `RecordedAddresses`. */
  addresses: z.object({
    apiAddress: optionalText,
    peerAddress: optionalText,
    nodeIp: optionalText,
    secondNodeIp: optionalText,
    unicastSourceIp: optionalText,
  }),
  /** The members of etcd with their peer addresses, this node among them; with SQLite this node alone. */
  controllers: z.array(z.object({ name: z.string(), address: optionalText, isSelf: z.boolean() })),
  /** The names of the cluster's Nodes; absent where Kubernetes did not answer. */
  nodes: z.array(z.string()).exactOptional(),
  /** The names of the add-ons in the cluster, which a restore compares with its document. Absent like `nodes`. */
  addons: z.array(z.string()).exactOptional(),
  /** The Nodes and workloads that were down already, and that a restore does not wait for. Absent like `nodes`. */
  notRunning: z.array(z.string()).exactOptional(),
  /** The SHA-256 of every other member of the archive, by its name there. */
  digests: z.record(z.string(), z.string()),
});

export type Manifest = Readonly<z.infer<typeof manifestSchema>>;

/** What the node says of itself; the rest of a manifest follows from the content. */
export type BackupFacts = Omit<Manifest, "format" | "digests">;

export interface NodeFile {
  /** Where it lay: absolute, without `.` or `..`. */
  readonly path: string;
  readonly mode: number;
  readonly content: Uint8Array;
}

export interface BackupContent {
  /** What `k0s backup` wrote and `k0s restore` takes, without image bundles. */
  readonly k0s: Payload;
  /** Corium's database as one file. The operation that made the backup is open in it. */
  readonly database: Payload;
  /** The baseline's text. */
  readonly document: string;
  /** The secrets and keys: what is kept of `/etc`, and the folders `api`, `luks` and `ssh` of the state. */
  readonly files: readonly NodeFile[];
}

/** What validating k0s's archive finds out about it. */
export interface K0sSummary {
  readonly datastore: Manifest["datastore"];
  readonly unpackedBytes: number;
}

/** A backup that was validated. Its large members are given as ranges of the decrypted archive. */
export interface Backup extends Pick<BackupContent, "document" | "files"> {
  readonly manifest: Manifest;
  readonly k0s: ByteRange & K0sSummary;
  readonly database: ByteRange;
}
