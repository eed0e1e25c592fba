/**
 * Tells a node that works on a long request from one that has gone. TCP keepalive alone misses a hung daemon, a node
 * behind a port forward, and a power loss while request data is unacknowledged.
 */

/** Silence is noticed after at most two intervals and one timeout, which must stay below 30 s. */
const PROBE_INTERVAL_MS = 7_000;
export const PROBE_TIMEOUT_MS = 15_000;
/** One failed probe does not end a request, because an overloaded node can miss it and still respond. */
export const SILENCE_LIMIT_MS = 120_000;

export interface LivenessWatch {
  /** Returns early when the request ends. */
  readonly sleep: (ms: number) => Promise<void>;
  /** Is aborted when the request has ended. */
  readonly signal: AbortSignal;
  readonly countReceivedBytes: () => number;
  /** Returns true if the node accepts a new connection. */
  readonly probe: () => Promise<boolean>;
  readonly onSilence: (() => void) | undefined;
  /** Is called when a silent node is back. Returns undefined if the node cannot tell yet. */
  readonly hasRebooted: (() => Promise<boolean | undefined>) | undefined;
}

/**
 * Probes a node while a request receives nothing. Returns why no response can come any more, or undefined if aborted.
 */
export async function waitUntilNodeIsGone(watch: LivenessWatch): Promise<"silent" | "rebooted" | undefined> {
  const { sleep, signal, countReceivedBytes, probe, onSilence, hasRebooted } = watch;
  let mayHaveRebooted = false;
  for (let silentMs = 0; silentMs < SILENCE_LIMIT_MS;) {
    const before = countReceivedBytes();
    const hasReceived = (): boolean => countReceivedBytes() > before;
    await sleep(PROBE_INTERVAL_MS);
    // A probe that is refused at once counts as long as one that times out.
    const probeTime = sleep(PROBE_TIMEOUT_MS);
    const isAlive = signal.aborted || hasReceived() || (await probe()) || hasReceived();
    if (!isAlive) await probeTime;
    if (signal.aborted) return undefined;
    silentMs = isAlive ? 0 : silentMs + PROBE_INTERVAL_MS + PROBE_TIMEOUT_MS;
    if (!isAlive) onSilence?.();
    // A port forward keeps the old connection open, although the node has forgotten it.
    const isRebooted: boolean | undefined = !isAlive ? undefined : mayHaveRebooted && (await hasRebooted?.());
    if (isRebooted === true && !signal.aborted) return "rebooted";
    mayHaveRebooted = isRebooted === undefined;
  }
  return "silent";
}
