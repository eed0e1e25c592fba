/**
 * Completes the rollback of an apply that pruned objects. If an object is still terminating when its manifest comes
 * back, k0s finds it in place and does nothing. It has to apply the stack once more after the object is gone.
 */
import { getValueAtPath } from "../../config/path.ts";
import { triggerStackRetry } from "../../k0s/manifests/query.ts";
import { findLiveObject } from "../../k0s/objects/batch.ts";
import { findClusterObjects } from "../../k0s/objects/query.ts";
import type { Host } from "../../lib/core/ports.ts";
import { readUndoRecords } from "./undo.ts";

/** A stack is left alone after this many polls without a terminating object. One poll may precede the deletion. */
const QUIET_POLLS = 3;

/** `quietPolls` counts those polls for each operation and stack. */
export async function recreatePrunedObjects(
  host: Host,
  stateDir: string,
  { quietPolls, isBusy }: { readonly quietPolls: Map<string, number>; readonly isBusy: () => boolean },
): Promise<void> {
  const records = await readUndoRecords(host, stateDir);
  for (const { operation, state, prunes = [] } of records.ok ? records.value : []) {
    for (const { stack, objects } of state === "undone" ? prunes : []) {
      const key = `${operation} ${stack}`;
      const count = quietPolls.get(key) ?? 0;
      const found = count < QUIET_POLLS ? await findClusterObjects(host, objects) : undefined;
      // A retry rewrites a file, which must not race with an apply.
      if (found?.ok !== true || isBusy()) continue;
      const live = objects.map((object) => findLiveObject(object, found.value));
      if (live.includes(undefined)) await triggerStackRetry(host, stack);
      const isTerminating = live.some((one) => getValueAtPath(one, ["metadata", "deletionTimestamp"]) !== undefined);
      quietPolls.set(key, isTerminating ? 0 : count + 1);
    }
  }
}
