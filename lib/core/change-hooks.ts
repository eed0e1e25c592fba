/** Defines the hooks that notify the running system when a part's files change (render/parts.ts). */
import type { AppError } from "./app-error.ts";
import type { Host } from "./ports.ts";
import type { RenderedFile } from "./rendered.ts";
import type { Result } from "./result.ts";

/**
 * Why a part's files are being changed. `recovery` is a rollback by a process that has just started; like `re-render`,
 * it may run early in boot.
 */
export type FileChangeReason = "first-boot" | "apply" | "undo" | "recovery" | "re-render";

export interface FileChangeContext {
  readonly host: Host;
  readonly reason: FileChangeReason;
  /** Reports a problem that does not fail the change. */
  readonly warn: (message: string) => void;
}

/**
 * A file's content before and after a change, undefined if the file is absent. Both are equal when an interrupted
 * change is run again.
 */
export interface ChangedFile {
  readonly path: string;
  readonly old: string | undefined;
  readonly next: string | undefined;
}

type FileChangeHook = (files: readonly ChangedFile[], context: FileChangeContext) => Promise<Result<void, AppError>>;

/**
 * The hooks that run before and after a part's files are written. Both must be safe to run again after an interruption
 * at any point.
 */
export interface FileChangeHooks {
  /** Used by a dry run to detect what `before` would refuse on this machine. It changes nothing. */
  readonly check?: (files: readonly ChangedFile[], host: Host) => Promise<Result<void, AppError>>;
  readonly before?: FileChangeHook;
  readonly after: FileChangeHook;
  /** Returns true if the files are already in effect, so that a resumed first boot can skip the part. */
  readonly isInEffect?: (files: readonly RenderedFile[], host: Host) => Promise<boolean>;
}
