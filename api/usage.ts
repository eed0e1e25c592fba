/** A machine's CPU, memory and disk usage and its temperatures. Values that the machine does not report are omitted. */
export interface UsageAnswer {
  /**
   * The period over which percentages are averaged: since an earlier status request, or since boot for the first
   * request.
   */
  readonly overSeconds?: number;
  readonly processor?: {
    /** The number of logical CPUs (hardware threads). */
    readonly count: number;
    /** Utilization across all CPUs. 100 means that none was idle. */
    readonly busyPercent?: number;
    /** Busy time since boot, summed over all CPUs. */
    readonly busySeconds: number;
    /** The load averages over 1, 5 and 15 minutes. */
    readonly load?: readonly number[];
  };
  /** Memory usage. `availableBytes` includes caches that the kernel can reclaim. */
  readonly memory?: { readonly totalBytes: number; readonly availableBytes: number };
  /** The operating system's own filesystems. Those configured in the document are listed in `storage.mounts`. */
  readonly filesystems?: readonly {
    readonly path: string;
    readonly sizeBytes: number;
    readonly availableBytes: number;
  }[];
  /** I/O statistics for whole disks. Bytes are counted since boot. */
  readonly disks?: readonly {
    readonly device: string;
    readonly busyPercent?: number;
    readonly readBytes: number;
    readonly writtenBytes: number;
  }[];
  /** The highest reading of each sensor chip. Disk temperatures are in `storage.care`. */
  readonly temperatures?: readonly {
    readonly sensor: string;
    readonly celsius: number;
    readonly criticalCelsius?: number;
  }[];
}
