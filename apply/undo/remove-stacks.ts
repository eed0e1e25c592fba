/**
 * Cleans up the manifest stacks that a rollback or `--prune` removed. k0s deletes a stack's objects only while its
 * directory exists, and a stopped k0s does so after its next start. The empty directory therefore stays until the
 * objects are gone.
 */
import type { Host } from "../../lib/core/ports.ts";
import { manifestStackPath } from "../../k0s/manifests/query.ts";
import { findClusterObjects } from "../../k0s/objects/query.ts";
import type { UndoRecord } from "./model.ts";
import { readUndoRecords } from "./undo.ts";

/**
 * How long a stack must have no objects before its directory is removed. Objects that k0s had started to create may
 * still appear.
 */
const GRACE_PERIOD_MS = 60_000;

/**
 * Removes the empty directories of removed stacks once their objects are gone. `seen` maps each directory to the
 * monotonic time since which it has had no objects.
 */
export async function removeEmptiedStacks(
  host: Host,
  stateDir: string,
  { seen, isBusy }: { readonly seen: Map<string, number>; readonly isBusy: () => boolean },
): Promise<void> {
  const records = await readUndoRecords(host, stateDir);
  const emptied = (records.ok ? records.value : []).flatMap(listEmptiedStacks);
  for (const [folder, stacks] of Map.groupBy(emptied, (stack) => stack.folder)) {
    // The directory is already gone, or a later apply has added the stack again.
    const names = await host.files.list(folder);
    if (!names.ok || names.value.length > 0) {
      seen.delete(folder);
      continue;
    }
    const found = await findClusterObjects(
      host,
      stacks.flatMap(({ objects }) => objects),
    );
    if (!found.ok || found.value.found.length > 0) {
      seen.delete(folder);
      continue;
    }
    const nowMs = host.clock.monotonicMs();
    const sinceMs = seen.get(folder) ?? nowMs;
    seen.set(folder, sinceMs);
    if (nowMs - sinceMs < GRACE_PERIOD_MS || isBusy()) continue;
    await host.files.remove(folder, { recursive: true });
    seen.delete(folder);
  }
}

function listEmptiedStacks({ state, newStacks = [], prunes = [] }: UndoRecord): NonNullable<UndoRecord["newStacks"]> {
  if (state !== "applied") return state === "undone" ? newStacks : [];
  return prunes.flatMap(({ stack, objects, isDropped }) =>
    isDropped ? { folder: manifestStackPath(stack), objects } : [],
  );
}
