/**
 * Polls until `probe` returns something other than undefined or false. Every wait for k0s or a machine must poll like
 * this. The timeout error names `what`.
 */
export async function until<T>(
  what: string,
  probe: () => Promise<T | undefined | false>,
  { limitMs = 60_000, everyMs = 100 }: { readonly limitMs?: number; readonly everyMs?: number } = {},
): Promise<T> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    const found = await probe();
    if (found !== undefined && found !== false) return found;
    if (performance.now() > deadline) throw new Error(`timed out after ${limitMs / 1000} s waiting for: ${what}`);
    await Bun.sleep(everyMs);
  }
}
