/**
 * Has workers answered that ask for their turn to upgrade, whatever this controller's own document says of upgrades. While none
 * asks, that costs one request a minute and no process.
 */
import { readAskers } from "../../../k0s/cluster/requests.ts";
import { type Watcher, watcher, type WatchPorts } from "../../node/watch-loop.ts";

export const GRANT_UNIT = "corium-upgrade-grant.service";
/** Starts that unit in the place of this watch where the API is off. */
export const GRANT_TIMER = "corium-upgrade-grant.timer";

const POLL_MS = 60_000;

export function turnWatcher(
  watch: Pick<WatchPorts, "host" | "say"> & { readonly mayHaveWorkers: () => boolean },
): Watcher {
  const { host, say } = watch;
  const look = async (): Promise<void> => {
    if (!watch.mayHaveWorkers()) return;
    const askers = await readAskers(host);
    // That k0s is down is told by its own check.
    if (!askers.ok || askers.value.length === 0) return;
    const started = await host.systemd.start(GRANT_UNIT, { noBlock: true });
    if (!started.ok) say(started.error.message);
  };
  return watcher(watch, { look, pollMs: POLL_MS, isSlow: true, failure: "the turns of workers could not be watched" });
}
