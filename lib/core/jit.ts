/**
 * Multiplies the number of calls after which Bun JIT-compiles a function. With the default of 1, half the CPU time of
 * `validate` and a fifth of the daemon's own memory go into compiling code that runs only once.
 */
export const JIT_THRESHOLD_MULTIPLIER = 30;
