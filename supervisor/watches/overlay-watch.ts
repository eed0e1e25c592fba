/**
 * Watches the WireGuard overlay peers. The watch follows endpoints whose DNS name has moved, and reports which peers
 * have gone silent and why (docs/adr/0306-overlay-watch.md). It runs `wg show` every 30 seconds, and probes peers that
 * are silent or new.
 */
import type { OverlayMemory, WatchedOverlay } from "../../wireguard/watch.ts";
import { decide, withAnswer } from "../../wireguard/watch.ts";
import { ask, readInterfaces, refreshEndpoints } from "../../wireguard/ask-peers.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";
import type { State } from "../../state/open.ts";

export interface OverlayWatch extends WatchPorts {
  readonly state: Pick<State, "events" | "operations">;
  /** Returns the overlays that the document currently declares. */
  readonly overlays: () => readonly WatchedOverlay[];
}

const POLL_MS = 30_000;

export interface OverlayWatcher extends Watcher {
  /** Returns what the watch has learned about the peers so far. */
  readonly memory: () => OverlayMemory;
}

export function overlayWatcher(watch: OverlayWatch): OverlayWatcher {
  const { host, overlays } = watch;
  const memory = remembered<OverlayMemory>(watch, []);

  const poll = async (): Promise<void> => {
    const specs = overlays();
    // Skip during an apply: the document is still the old one, so a peer would be reverted to its old endpoint.
    if (specs.length === 0 || watch.state.operations.running()?.kind === "apply") return;
    const interfaces = await readInterfaces(host);
    const decided = decide(memory.value, specs, interfaces, host.clock.nowMs() / 1000);
    memory.value = decided.memory;
    tell(watch, ...decided.events);
    for (const message of await refreshEndpoints(host, specs, interfaces, memory.value)) {
      tell(watch, { kind: "overlay-endpoint", severity: "info", message });
    }
    for (const probe of decided.probes) {
      const probeResult = await ask(host, probe);
      memory.value = withAnswer(memory.value, probe, probeResult, host.clock.nowMs() / 1000);
    }
  };

  return {
    memory: () => memory.value,
    ...watcher(watch, { look: poll, memory, pollMs: POLL_MS, failure: "overlays could not be watched" }),
  };
}
