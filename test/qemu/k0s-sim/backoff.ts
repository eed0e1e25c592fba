/** The two retry schedules of k0s. */

/** k0s tries to apply a manifest stack ten times within a minute, and then gives up. */
export const MAX_STACK_ATTEMPTS = 10;
export const stackRetryDelayMs = (tries: number): number => 100 * 2 ** (tries - 1);

/**
 * Returns the retry delay for a Helm release. k0s retries almost immediately, doubles the delay each time, and never
 * gives up.
 */
export const helmRetryDelayMs = (failures: number): number => Math.min(5 * 2 ** (failures - 1), 1_000_000);
