const TICKS = 20;

/**
 * The time that a client is given, counted in ticks which the daemon lives through. After it has stood still, on a slow disk or
 * a starved machine, a timer would fire before what has long arrived is read. Returns what calls it off.
 */
export function deadline(ms: number, onLate: () => void): () => void {
  let left = TICKS;
  const ticks = setInterval(() => {
    if ((left -= 1) > 0) return;
    clearInterval(ticks);
    onLate();
  }, ms / TICKS);
  return () => clearInterval(ticks);
}
