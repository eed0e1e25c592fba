/** The size and the alarms of the datastore, and the requests of `cctl cluster defrag`. */

export interface DatastoreAnswer {
  readonly type: "etcd" | "sqlite";
  /** The size of the database on this node's disk. For SQLite it includes the write-ahead log. */
  readonly sizeBytes: number;
  /** The part of etcd's database that holds objects and their recent versions. */
  readonly inUseBytes?: number;
  /** The size at which etcd refuses writes. Absent if there is no quota. */
  readonly quotaBytes?: number;
  /** The active alarms of the whole etcd cluster: `NOSPACE` or `CORRUPT`. */
  readonly alarms: readonly string[];
}

/** This controller's etcd member, as of this request. */
export interface EtcdMemberAnswer {
  /** The ID of the etcd cluster. */
  readonly etcdClusterId: string;
  readonly name: string;
  readonly leader: boolean;
  readonly datastore: DatastoreAnswer;
  /** All voting members, and whether each responds to this one. */
  readonly members: readonly { readonly name: string; readonly up: boolean }[];
}

export interface DefragBody {
  /** Also clear the NOSPACE alarm and test a write. Set it once all other members are defragmented. */
  readonly last?: boolean | undefined;
}

export interface DefragAnswer {
  readonly operation: string;
}
