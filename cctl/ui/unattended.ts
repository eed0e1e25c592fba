import type { Context } from "../cli/context.ts";

/** For calls on behalf of the page: nothing is printed, nobody is asked, and `gone` ends them too. */
export function unattended(context: Context, gone?: AbortSignal): Context {
  const { ask: _, ...io } = context.io;
  const signal = gone === undefined ? io.signal : AbortSignal.any([io.signal, gone]);
  return { ...context, output: "text", io: { ...io, signal, out: () => {}, err: () => {} } };
}
