/** The types of the routes that report and free disk space. */

export interface FilesystemSpace {
  /** The mount point. */
  readonly path: string;
  /** `low` is a warning: writes still succeed. Both space and inodes count. */
  readonly state: "ok" | "low" | "full";
  readonly sizeBytes: number;
  readonly availableBytes: number;
  /** The filesystem is `low` when less than this is available. */
  readonly warningBytes: number;
  /** The kubelet evicts pods when less than this is available. Absent if the kubelet does not use the filesystem. */
  readonly evictionBytes?: number;
  /** 0 if the filesystem has no fixed number of inodes. */
  readonly inodes: number;
  readonly freeInodes: number;
  /** Present on the filesystem on which a controller keeps a reserve for its datastore. */
  readonly reserve?: { readonly sizeBytes: number; readonly heldBytes: number };
}

export interface SpaceConsumer {
  readonly path: string;
  /** `volume` is any data that belongs to neither the system nor k0s. `images` includes the containers' own files. */
  readonly kind: "images" | "logs" | "volume" | "datastore" | "backups" | "uploads" | "reserve" | "system";
  readonly sizeBytes: number;
  readonly inodes: number;
  /** For an emptyDir volume, the pod as `NAMESPACE/NAME`. */
  readonly pod?: string;
  /** For a path at or in the directory of a volume claim, the claim as `NAMESPACE/NAME`. */
  readonly claim?: string;
  /** Says what the path holds if it is a temporary copy of a volume, which is no claim. */
  readonly note?: string;
}

export interface SpaceUsageAnswer {
  readonly filesystems: readonly FilesystemSpace[];
  /** The largest first. */
  readonly consumers: readonly SpaceConsumer[];
  /** Says what the list leaves out. */
  readonly warnings: readonly string[];
}

export interface DeleteDataBody {
  readonly path: string;
}

export interface FreedSpaceAnswer {
  /** What was removed or, in a dry run, would be. Images share layers, so they may free more or less than their size. */
  readonly removed: readonly { readonly name: string; readonly sizeBytes: number }[];
  /** What could not be checked or removed. */
  readonly problems: readonly string[];
  /** The filesystems afterwards. */
  readonly filesystems: readonly FilesystemSpace[];
}
