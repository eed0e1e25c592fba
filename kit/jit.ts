/**
 * How many times as often as usual Bun runs a function before it compiles it, in a command that is over within moments. With the
 * usual 1, half of the processor time of `validate` goes into machine code that is ready when nobody needs it any more.
 */
export const BRIEF_JIT_POLICY = 30;
