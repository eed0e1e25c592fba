/**
 * Watches the peers of this node's overlays as long as the daemon runs: follows names that moved, says whom it hears no
 * more and why (docs/adr/0306-overlay-watch.md). Every half minute one `wg show`; who is silent, or just came, is asked.
 */
import type { OverlayMemory, WatchedOverlay } from "../../wireguard/watch.ts";
import { decide, withAnswer } from "../../wireguard/watch.ts";
import { ask, readInterfaces, refreshEndpoints } from "../../wireguard/ask-peers.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";
import type { State } from "../../state/open.ts";

export interface OverlayWatch extends WatchPorts {
  readonly state: Pick<State, "events" | "operations">;
  /** The overlays that the document declares now. */
  readonly overlays: () => readonly WatchedOverlay[];
}

const POLL_MS = 30_000;

export interface OverlayWatcher extends Watcher {
  /** What was found out about peers so far. */
  readonly memory: () => OverlayMemory;
}

export function overlayWatcher(watch: OverlayWatch): OverlayWatcher {
  const { host, overlays } = watch;
  const memory = remembered<OverlayMemory>(watch, []);

  const look = async (): Promise<void> => {
    const specs = overlays();
    // Until an apply is recorded the document is the old one, and a peer would be led back to its old name.
    if (specs.length === 0 || watch.state.operations.running()?.kind === "apply") return;
    const interfaces = await readInterfaces(host);
    const decided = decide(memory.value, specs, interfaces, host.clock.nowMs() / 1000);
    memory.value = decided.memory;
    tell(watch, ...decided.events);
    for (const message of await refreshEndpoints(host, specs, interfaces, memory.value)) {
      tell(watch, { kind: "overlay-endpoint", severity: "info", message });
    }
    for (const probe of decided.probes) {
      const answer = await ask(host, probe);
      memory.value = withAnswer(memory.value, probe, answer, host.clock.nowMs() / 1000);
    }
  };

  return {
    memory: () => memory.value,
    ...watcher(watch, { look, memory, pollMs: POLL_MS, failure: "overlays could not be watched" }),
  };
}
