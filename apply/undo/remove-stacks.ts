/**
 * Stacks of manifests that an undo took back. k0s deletes the objects of a stack only while its folder is there, and a k0s that
 * was stopped does it after its next start: so the folder stays, empty, until they are gone.
 */
import type { Host } from "../../lib/core/ports.ts";
import { findObjects } from "../../k0s/objects/ask.ts";
import { readRecords } from "./undo.ts";

/** What k0s had begun to make of the files may still come. */
const SURE_MS = 60_000;

/** `seen`: since when each folder has been found without objects, by the clock of this boot. */
export async function tidyUndone(
  host: Host,
  stateDir: string,
  { seen, isBusy }: { readonly seen: Map<string, number>; readonly isBusy: () => boolean },
): Promise<void> {
  const records = await readRecords(host, stateDir);
  for (const { state, newStacks = [] } of records.ok ? records.value : []) {
    if (state !== "undone") continue;
    for (const { folder, objects } of newStacks) {
      // Gone, or given again.
      const names = await host.files.list(folder);
      if (!names.ok || names.value.length > 0) {
        seen.delete(folder);
        continue;
      }
      const found = await findObjects(host, objects);
      if (!found.ok || found.value.found.length > 0) {
        seen.delete(folder);
        continue;
      }
      const nowMs = host.clock.monotonicMs();
      const sinceMs = seen.get(folder) ?? nowMs;
      seen.set(folder, sinceMs);
      if (nowMs - sinceMs < SURE_MS || isBusy()) continue;
      await host.files.remove(folder, { recursive: true });
      seen.delete(folder);
    }
  }
}
