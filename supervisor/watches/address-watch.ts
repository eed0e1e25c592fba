/**
 * Reports when an address that the node was bootstrapped with disappears or returns. The watch reads /proc and runs no
 * programs.
 */
import { isAddressAssignedHere } from "../../k0s/vip/probe.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import {
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  createWatcher,
  type WatcherDependencies,
} from "../node/watch-loop.ts";

export interface AddressWatchDependencies extends WatcherDependencies {
  /** Returns the recorded addresses. There are none before the node is in service. */
  readonly recorded: () => RecordedNodeIps;
  /** Returns true during an apply. The apply may move the node, so the recorded addresses may be out of date. */
  readonly isChanging: () => boolean;
}

const POLL_MS = 15_000;
/** A booting machine needs time to get its addresses. */
const BOOT_GRACE_MS = 60_000;

export function createAddressWatcher(watch: AddressWatchDependencies): Watcher {
  const memory = createWatcherStateStore<readonly string[]>(watch, []);
  let before: readonly string[] = [];
  async function poll(): Promise<void> {
    if (watch.isChanging()) return;
    // An address that the node has moved away from must not be reported as back.
    const reported = memory.value.filter((address) => Object.values(watch.recorded()).includes(address));
    const gone = await findMissingAddresses(watch);
    // An address must be missing twice, because it may disappear briefly while a DHCP lease is renewed.
    const confirmed = gone.filter((address) => before.includes(address));
    before = gone;
    if (watch.host.clock.monotonicMs() < BOOT_GRACE_MS) return;
    const next = [
      ...reported.filter((each) => gone.includes(each)),
      ...confirmed.filter((each) => !reported.includes(each)),
    ];
    reportChanges(watch, reported, next);
    memory.value = next;
  }
  return createWatcher(watch, { poll, memory, pollMs: POLL_MS, failure: "failed to check the node's addresses" });
}

async function findMissingAddresses({ host, recorded }: AddressWatchDependencies): Promise<readonly string[]> {
  const wanted = new Set(Object.values(recorded()).filter((address): address is string => address !== undefined));
  const gone: string[] = [];
  for (const address of wanted) if ((await isAddressAssignedHere(host, address)) === false) gone.push(address);
  return gone;
}

function reportChanges(watch: AddressWatchDependencies, before: readonly string[], now: readonly string[]): void {
  for (const address of now.filter((each) => !before.includes(each))) {
    const message = `address ${address} is not assigned to any interface; this node was bootstrapped with it, and k0s cannot start without it`;
    recordWatcherEvents(watch, { kind: "address-gone", severity: "error", message });
  }
  for (const address of before.filter((each) => !now.includes(each))) {
    recordWatcherEvents(watch, {
      kind: "address-back",
      severity: "info",
      message: `address ${address} is assigned to this node again`,
    });
  }
}
