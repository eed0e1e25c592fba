/** What goes over the wire about arrays that a person starts. Types alone. */

export interface StoppedArrayAnswer {
  readonly name: string;
  /** `at-risk`: degraded and not shut down cleanly. `impossible`: too few members are up to date. */
  readonly start: "safe" | "at-risk" | "impossible";
  /** Which members are used and which are not, and what may be lost; a sentence each. */
  readonly explanation: readonly string[];
  /** Opaque; sent back to start the array as it was explained. */
  readonly confirmation: string;
}

/** `GET /v1/arrays/stopped`. */
export interface StoppedArraysAnswer {
  readonly arrays: readonly StoppedArrayAnswer[];
}

/** `POST /v1/arrays/NAME/start`. */
export interface ArrayStartAnswer {
  readonly array: string;
  readonly message: string;
  /** What happens now, or is left to do. */
  readonly next: string;
  /** The array runs all the same: what did not start after it. */
  readonly problems: readonly string[];
}
