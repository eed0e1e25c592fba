/**
 * The lines returned by one read of a log, oldest first and possibly none. `after` is the cursor up to which the log
 * was read.
 */
export interface LogBatch<T> {
  readonly lines: readonly T[];
  readonly after?: string | undefined;
  /** True if this batch completes the requested range. */
  readonly isLast?: boolean;
}
