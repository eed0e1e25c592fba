/** Records which writes each controller's disk and each backup holds. cctl never sees the writes. */

export interface Data {
  readonly clusterId: string;
  /** Each write of a history has its own number. */
  readonly writes: readonly number[];
  /** The version of the add-on that made the last write. */
  readonly addonVersion?: string | undefined;
}

export interface KubernetesNode<Machine> {
  readonly machine: Machine;
  cordon: "upgrade" | "other" | undefined;
  isDrained: boolean;
  taints: readonly string[];
}

export interface BackupData<Machine> extends Data {
  readonly atMs: number;
  /** The name of the controller that made it. */
  readonly maker: string;
  readonly controllers: readonly Machine[];
  readonly nodes: ReadonlyMap<string, KubernetesNode<Machine>>;
  /** True if another datastore had already replaced the one that was backed up. */
  readonly isStale: boolean;
}

/** The moment at which a controller's first boot started k0s. */
export interface Start<Machine> {
  readonly machine: Machine;
  readonly kind: "create" | "restore" | "join";
  /** What the machine's disk held before and afterward. */
  readonly found: Data | undefined;
  readonly data: Data;
  /** True if k0s started on the datastore that it found. */
  readonly isKept: boolean;
  /** What the cluster held afterward. */
  readonly clusterData: Data;
  /** The controllers of the replaced datastore that were still on. */
  readonly rivals: readonly Machine[];
}

export interface Ledger<Machine> {
  /** What each machine has in /var/lib/k0s. A worker has no writes there. */
  readonly disks: Map<Machine, Data>;
  readonly backups: Map<string, BackupData<Machine>>;
  readonly starts: Start<Machine>[];
  /** The members of each datastore that a later one has replaced. */
  readonly replaced: (readonly Machine[])[];
  /** What the site's cluster holds, or held when it was lost. */
  current: Data | undefined;
  writeCount: number;
  clusterCount: number;
}

export const CLUSTER_ID = "c".repeat(64);

export const createLedger = <Machine>(): Ledger<Machine> => ({
  disks: new Map(),
  backups: new Map(),
  starts: [],
  replaced: [],
  current: undefined,
  writeCount: 0,
  clusterCount: 0,
});

export function createEmptyData(ledger: { clusterCount: number }): Data {
  const number = ledger.clusterCount++;
  return { clusterId: number === 0 ? CLUSTER_ID : String(number).padEnd(64, "a"), writes: [] };
}
