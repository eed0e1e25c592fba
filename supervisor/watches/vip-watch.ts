/**
 * Watches the virtual address as long as the daemon runs: whether it comes or goes here is two reads every three seconds;
 * who else answers for it, the link is asked once a minute, and soon after a change (docs/adr/0307-virtual-address.md).
 */
import type { Document } from "../../config/document.ts";
import { announce, isHeldHere, whoAnswers } from "../../k0s/vip/ask.ts";
import type { VipDecision, VipMemory } from "../../k0s/vip/watch.ts";
import { askAgainMs, noteAnswers, noteHolding } from "../../k0s/vip/watch.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ownAddressOn, virtualAddressOf, vrrpLink } from "../../provision/machine/addresses.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface VipWatch extends WatchPorts {
  /** The document, once the node is in service: until then it cannot hold the address, and others may. */
  readonly document: () => Document | undefined;
}

const POLL_MS = 3_000;

export interface VipWatcher extends Watcher {
  readonly memory: () => VipMemory;
}

export function vipWatcher(watch: VipWatch): VipWatcher {
  const { host, document: read } = watch;
  const memory = remembered<VipMemory>(watch, {});
  let askedAtMs = Number.NEGATIVE_INFINITY;

  const take = (decided: VipDecision): void => {
    tell(watch, ...decided.events);
    memory.value = decided.memory;
  };

  const look = async (): Promise<void> => {
    const document = read();
    const vip = virtualAddressOf(document?.ha);
    if (document === undefined || vip === undefined) return;
    const isHeld = await isHeldHere(host, vip);
    if (isHeld === undefined) return;
    if (isHeld !== memory.value.isHeld) askedAtMs = host.clock.monotonicMs();
    take(noteHolding(memory.value, isHeld, vip));
    if (host.clock.monotonicMs() - askedAtMs >= askAgainMs(memory.value)) {
      const others = await askLink(host, document, vip);
      askedAtMs = host.clock.monotonicMs();
      // The address may have moved meanwhile: then the answers are stale.
      if (others !== undefined && (await isHeldHere(host, vip)) === isHeld) {
        const isLeftAlone = isHeld && others.length === 0 && (memory.value.others ?? []).length > 0;
        if (isLeftAlone) await announceVip(host, document);
        take(noteAnswers(memory.value, { isHeld, others }, vip));
      }
    }
  };

  return {
    memory: () => memory.value,
    ...watcher(watch, { look, memory, pollMs: POLL_MS, failure: "the virtual address could not be watched" }),
  };
}

/** Only where it is held. Not for IPv6: its VRRP has no password, so that no rotation makes two holders. */
export async function announceVip(host: Host, document: Document): Promise<boolean> {
  const vip = virtualAddressOf(document.ha);
  if (vip === undefined || vip.includes(":") || (await isHeldHere(host, vip)) !== true) return false;
  const network = await readNetwork(host);
  const link = network.ok ? vrrpLink(document, network.value) : undefined;
  return link !== undefined && announce(host, link.name, vip);
}

/** On the link that VRRP runs on, with an address of this node's own. */
async function askLink(host: Host, document: Document, vip: string): Promise<readonly string[] | undefined> {
  const network = await readNetwork(host);
  const link = network.ok ? vrrpLink(document, network.value) : undefined;
  if (link === undefined) return undefined;
  const own = ownAddressOn(link, vip);
  return whoAnswers(host, { device: link.name, address: vip, ...(own === undefined ? {} : { own }) });
}
