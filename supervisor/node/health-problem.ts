/** Defines the type in which watches report problems to the node's health status. */

/** A problem that a watch has found and has not yet seen resolved. */
export interface HealthProblem {
  readonly name: string;
  readonly message: string;
}
