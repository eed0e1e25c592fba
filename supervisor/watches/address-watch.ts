/** Says when an address goes that this node was bootstrapped with, and when it is back. Reads of /proc, no program. */
import { isHeldHere } from "../../k0s/vip/ask.ts";
import type { RecordedAddresses } from "../../lib/core/addresses.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface AddressWatch extends WatchPorts {
  /** None before the node is in service. */
  readonly recorded: () => RecordedAddresses;
  /** An apply is under way, which may be a move: then the record is not what the node is meant to have. */
  readonly isChanging: () => boolean;
}

const POLL_MS = 15_000;
/** A machine that starts has to be given its addresses first. */
const BOOT_MS = 60_000;

export function addressWatcher(watch: AddressWatch): Watcher {
  const memory = remembered<readonly string[]>(watch, []);
  let before: readonly string[] = [];
  async function look(): Promise<void> {
    if (watch.isChanging()) return;
    // One that the node has moved away from is not back.
    const told = memory.value.filter((address) => Object.values(watch.recorded()).includes(address));
    const gone = await goneNow(watch);
    // Twice, for a lease that is renewed may be without its address for a moment.
    const sure = gone.filter((address) => before.includes(address));
    before = gone;
    if (watch.host.clock.monotonicMs() < BOOT_MS) return;
    const next = [...told.filter((each) => gone.includes(each)), ...sure.filter((each) => !told.includes(each))];
    tellNews(watch, told, next);
    memory.value = next;
  }
  return watcher(watch, { look, memory, pollMs: POLL_MS, failure: "addresses could not be watched" });
}

async function goneNow({ host, recorded }: AddressWatch): Promise<readonly string[]> {
  const wanted = new Set(Object.values(recorded()).filter((address): address is string => address !== undefined));
  const gone: string[] = [];
  for (const address of wanted) if ((await isHeldHere(host, address)) === false) gone.push(address);
  return gone;
}

function tellNews(watch: AddressWatch, before: readonly string[], now: readonly string[]): void {
  for (const address of now.filter((each) => !before.includes(each))) {
    const message = `address ${address} is on no interface; this node was bootstrapped with it, and k0s is not started without`;
    tell(watch, { kind: "address-gone", severity: "error", message });
  }
  for (const address of before.filter((each) => !now.includes(each))) {
    tell(watch, { kind: "address-back", severity: "info", message: `address ${address} is there again` });
  }
}
