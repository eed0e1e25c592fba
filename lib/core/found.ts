/** What one look at a log has found, oldest first, which may be nothing, and the place up to which it has looked. */
export interface Found<T> {
  readonly lines: readonly T[];
  readonly after?: string | undefined;
  /** With these, all that was asked for is there. */
  readonly isLast?: boolean;
}
