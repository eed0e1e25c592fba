/**
 * Limits the ARP packets that Corium sends. A switch with ARP inspection shuts a port that exceeds its limit, which is
 * 15 packets a second by default on Cisco switches. keepalived sends five at once when it takes the virtual IP, and Corium
 * cannot change that, because k0s configures keepalived. Four a second from Corium keep the sum below ten.
 */
import type { Host } from "../../lib/core/ports.ts";
import { type ConcurrencyLimiter, createConcurrencyLimiter } from "../../lib/wait/concurrency.ts";

export const ARP_PACKETS_PER_SECOND = 4;

interface ArpSlots {
  readonly limit: ConcurrencyLimiter;
  /** A slot is the right to send one packet a second. This lists when each idle slot may next send, in ascending order. */
  readonly readyAtMs: number[];
}

/** The key is `host.systemd`, because all `Host` objects of one machine share that object, even if one wraps another. */
const slotsByMachine = new WeakMap<Host["systemd"], ArpSlots>();

/**
 * Runs `send` once a slot is free. `send` may cause one ARP packet a second, including retries. Its slot then rests for
 * a second, unless `endedQuietly` tells from the result that a second has already passed since the last packet.
 */
export function withArpSlot<T>(
  { clock, systemd }: Pick<Host, "clock" | "systemd">,
  send: () => Promise<T>,
  endedQuietly: (result: T) => boolean = () => false,
): Promise<T> {
  const { limit, readyAtMs } = slotsByMachine.getOrInsertComputed(systemd, () => ({
    limit: createConcurrencyLimiter(ARP_PACKETS_PER_SECOND),
    readyAtMs: Array.from({ length: ARP_PACKETS_PER_SECOND }, () => 0),
  }));
  return limit(async () => {
    let restMs = 1_000;
    try {
      const waitMs = (readyAtMs.shift() ?? 0) - clock.monotonicMs();
      if (waitMs > 0) await clock.sleep(waitMs);
      const result = await send();
      if (endedQuietly(result)) restMs = 0;
      return result;
    } finally {
      readyAtMs.push(clock.monotonicMs() + restMs);
      readyAtMs.sort((a, b) => a - b);
    }
  });
}
