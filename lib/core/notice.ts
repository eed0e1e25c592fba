/** How the running system is told that the files of a part changed (provision/parts/table.ts). */
import type { AppError } from "./app-error.ts";
import type { Host } from "./ports.ts";
import type { RenderedFile } from "./rendered.ts";
import type { Result } from "./result.ts";

/** `recovery` is an undo by a process that has just started. Like `re-render` it may run early in a boot. */
export type Reason = "first-boot" | "apply" | "undo" | "recovery" | "re-render";

export interface NoticeContext {
  readonly host: Host;
  readonly reason: Reason;
  /** For what falls short without failing the change. */
  readonly warn: (message: string) => void;
}

/** A file's text before and after; undefined where it is absent. Both are equal when a change that was cut is run again. */
export interface ChangedFile {
  readonly path: string;
  readonly old: string | undefined;
  readonly next: string | undefined;
}

type Tell = (files: readonly ChangedFile[], context: NoticeContext) => Promise<Result<void, AppError>>;

/** `before` and `after` the files are written. Both must bear being run again after a cut at any point. */
export interface Notice {
  /** For the dry run of an apply: finds what `before` would refuse on this machine, and changes nothing. */
  readonly check?: (files: readonly ChangedFile[], host: Host) => Promise<Result<void, AppError>>;
  readonly before?: Tell;
  readonly after: Tell;
  /** Lets a first boot that is resumed skip the part. */
  readonly isInEffect?: (files: readonly RenderedFile[], host: Host) => Promise<boolean>;
}
