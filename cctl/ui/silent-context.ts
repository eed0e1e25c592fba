import type { CctlContext } from "../cli/context.ts";

/**
 * Returns a context for calls made on behalf of the web UI. It prints nothing, never prompts, and is also aborted by
 * `abortSignal`.
 */
export function createSilentCctlContext(context: CctlContext, abortSignal?: AbortSignal): CctlContext {
  const { ask: _, ...io } = context.io;
  const signal = abortSignal === undefined ? io.signal : AbortSignal.any([io.signal, abortSignal]);
  return { ...context, output: "text", notify: () => {}, io: { ...io, signal, out: () => {}, err: () => {} } };
}
