/** How busy, how full and how warm a machine is. What it does not tell is left out. */
export interface UsageAnswer {
  /** What the percentages are averages over: since an earlier status, or at the first since the machine was started. */
  readonly overSeconds?: number;
  readonly processor?: {
    /** As the kernel counts them: threads of cores. */
    readonly count: number;
    /** All of them together: 100 when none was idle. */
    readonly busyPercent?: number;
    /** Summed over them, since the machine was started. */
    readonly busySeconds: number;
    /** Tasks that ran or waited to, over 1, 5 and 15 minutes. */
    readonly load?: readonly number[];
  };
  /** `availableBytes` counts the caches that the kernel would give up. */
  readonly memory?: { readonly totalBytes: number; readonly availableBytes: number };
  /** The system's own; those of the document are `storage.mounts`. */
  readonly filesystems?: readonly {
    readonly path: string;
    readonly sizeBytes: number;
    readonly availableBytes: number;
  }[];
  /** Whole disks; the bytes are counted since the machine was started. */
  readonly disks?: readonly {
    readonly device: string;
    readonly busyPercent?: number;
    readonly readBytes: number;
    readonly writtenBytes: number;
  }[];
  /** The warmest reading of each sensor chip; a disk's is in `storage.care`. */
  readonly temperatures?: readonly {
    readonly sensor: string;
    readonly celsius: number;
    readonly criticalCelsius?: number;
  }[];
}
