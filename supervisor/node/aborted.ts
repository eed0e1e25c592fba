/** Resolves when the signal is aborted, or immediately if it already is. */
export const waitForAbort = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener("abort", () => resolve())));
