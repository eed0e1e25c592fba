/**
 * How many times as often as usual Bun runs a function before it compiles it. With the usual 1, half of the processor time of
 * `validate`, and a fifth of the daemon's own memory, go into machine code for what has run once.
 */
export const PATIENT_JIT_POLICY = 30;
