/** Defines the types in which a node finds faults, and in which its status reports them. */
import type { CheckCode } from "./table.ts";

/** Identifies one check, such as that of one array. */
export interface CheckIdentity {
  readonly code: CheckCode;
  /** What the check is about, if its kind has several: an array's name or a mount point, for example. */
  readonly subject?: string | undefined;
}

/** A fault that the node has found and has not yet seen resolved. */
export interface HealthProblem extends CheckIdentity {
  /** What is wrong, without advice. */
  readonly cause: string;
  /** The next step, if it is more specific than the one in the table. */
  readonly fix?: string | undefined;
  /** The fault in a few words, if they are more specific than those in the table. */
  readonly summary?: string | undefined;
}

export interface HealthCheck {
  readonly name: string;
  readonly ok: boolean;
  /**
   * The kind of fault that the check has found, or that it looks for if it passes. docs/reference/checks.md lists the
   * codes. Later releases add codes.
   */
  readonly code: string;
  /** What the check is about, such as an array's name or a mount point. */
  readonly subject?: string;
  /** What is wrong. A node of 0.2.2 may append the text of `fix`. */
  readonly message?: string;
  /** A failed check's fault in a few plain words. */
  readonly summary?: string;
  /** The next step for a failed check. */
  readonly fix?: string;
}
