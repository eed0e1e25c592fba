import type { AppError } from "./app-error.ts";
import type { DiskIdentity } from "./disk.ts";
import type { Host } from "./ports.ts";
import type { Result } from "./result.ts";
import type { Secret } from "./secret.ts";

/**
 * A step is the smallest resumable unit of change. It is plain JSON data, so a dry run can print it, the journal can
 * store it, and the console and API can show it. Each domain defines a union of its steps, discriminated by `kind`, and
 * a record with an executor per kind, so a new kind does not compile until it is handled.
 */
export interface StepBase {
  /** The step's type in the form `domain:verb`, such as `raid:create`. */
  readonly kind: string;
  /**
   * An ID such as `raid:data:create` that is stable across runs of the same document. IDs are a public contract
   * (docs/development/node-internals.md).
   */
  readonly id: string;
  /** A lower-case description for users, such as `create RAID 1 array data from 2 disks`. */
  readonly title: string;
  /**
   * The disks whose data this step destroys. If there are any, the whole step is written to the journal before it runs.
   */
  readonly destroys?: readonly DiskIdentity[];
}

/**
 * A step is `done` if the machine is already in the state that the step would produce, regardless of what the journal
 * says.
 */
export type StepState = "done" | "todo";

/**
 * The resources available to a step executor. Steps are stored, so they refer to secrets by field path and never
 * contain them.
 */
export interface StepContext {
  readonly host: Host;
  /** The resolved secrets, keyed by a field path such as `wireguard[wg0].privateKey`. */
  readonly secrets: ReadonlyMap<string, Secret>;
  /** Sets the progress message on the console and the operation, such as `waiting for /dev/md/data to appear`. */
  readonly report: (message: string) => void;
}

export interface StepExecutor<S extends StepBase> {
  /** Returns the commands that `run` would execute, for a dry run. The list is empty if the step only writes files. */
  argv(step: S): readonly (readonly string[])[];
  /** Inspects the machine without changing it. If the check fails, the run stops instead of acting on a guess. */
  check(step: S, context: StepContext): Promise<Result<StepState, AppError>>;
  /** Performs the step. Afterwards `check` must return done. */
  run(step: S, context: StepContext): Promise<Result<void, AppError>>;
}

/** Maps each `kind` in a domain's step union to its executor. */
export type StepExecutorsByKind<S extends StepBase> = {
  readonly [K in S["kind"]]: StepExecutor<Extract<S, { kind: K }>>;
};
