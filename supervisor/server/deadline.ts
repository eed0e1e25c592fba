const TICKS = 20;

/**
 * Starts a timeout for a client and returns the function that cancels it. The time is counted in ticks, so it pauses
 * while the daemon is stalled by a slow disk or a starved CPU. A plain timer would then fire before the daemon had read
 * data that arrived in time.
 */
export function startClientTimeout(timeoutMs: number, onTimeout: () => void): () => void {
  let remaining = TICKS;
  const ticks = setInterval(() => {
    if ((remaining -= 1) > 0) return;
    clearInterval(ticks);
    onTimeout();
  }, timeoutMs / TICKS);
  return () => clearInterval(ticks);
}
