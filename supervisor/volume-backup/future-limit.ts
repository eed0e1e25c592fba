/** Decides which dates of snapshots count as being in the future. */
import type { Host } from "../../lib/core/ports.ts";
import { isClockVerified } from "../../provision/machine/read-clock.ts";

const DAY_MS = 86_400_000;

/** Returns the time after which a date is in the future. A clock that nothing has verified may be months behind. */
export const readFutureLimitMs = async (host: Host): Promise<number> =>
  host.clock.nowMs() + ((await isClockVerified(host)) ? DAY_MS : 100 * DAY_MS);
