/** Keeps events, audit and operations within their bounds (state/prune.ts). */
import { readRecords } from "../../apply/undo/undo.ts";
import type { Paths } from "../../lib/core/paths.ts";
import { type Watcher, type WatchPorts, watcher } from "../node/watch-loop.ts";

const POLL_MS = 3_600_000;
/** While more is to go. */
const AGAIN_MS = 1_000;
/** A boot has better things to do, and its clock may be wrong yet. */
const BOOT_MS = 600_000;

export function pruneWatcher(ports: Omit<WatchPorts<"prune">, "memoryPath"> & { readonly paths: Paths }): Watcher {
  const { host, state, paths } = ports;
  let removed = 0;
  async function look(): Promise<void> {
    removed = 0;
    const records = await readRecords(host, paths.stateDir);
    // Which operations are still needed can't be known then; status tells of it.
    if (!records.ok) return;
    removed = state.prune({ nowMs: host.clock.nowMs(), named: records.value.map(({ operation }) => operation) });
  }
  const pollMs = (): number => (removed > 0 ? AGAIN_MS : POLL_MS);
  return watcher(ports, { look, pollMs, bootMs: BOOT_MS, failure: "old entries can't be removed" });
}
