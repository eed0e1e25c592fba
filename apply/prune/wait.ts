/** Waits until the objects that an apply has dropped are gone from the cluster. */
import { getValueAtPath } from "../../config/path.ts";
import { findLiveObject, formatObjectName } from "../../k0s/objects/batch.ts";
import type { LiveObjectId } from "../../k0s/objects/live.ts";
import { findClusterObjects } from "../../k0s/objects/query.ts";
import { type K0sWaitContext, waitForCondition } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { formatNameList } from "../../lib/core/name-list.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";

/** A restarted k0s needs a minute to become the leader, and a workload is gone only after its pods. */
const TIMEOUT_MS = 5 * 60_000;
const MAX_NAMES = 5;
const HINT =
  "k0s deletes nothing from a stack that it rejects, which `cctl status` shows; otherwise `kubectl describe` shows the finalizer that an object waits for";

export async function waitUntilPruned(
  context: K0sWaitContext,
  objects: readonly LiveObjectId[],
): Promise<Result<void, AppError>> {
  let left = objects;
  const waited = await waitForCondition(context, {
    what: "k0s to delete the dropped objects",
    timeoutMs: TIMEOUT_MS,
    async probe() {
      const found = await findClusterObjects(context.host, left);
      if (!found.ok) return ok(found.error.message);
      left = left.filter((one) => getValueAtPath(findLiveObject(one, found.value), ["metadata", "uid"]) === one.uid);
      const names = formatNameList(left.map(formatObjectName), MAX_NAMES);
      return ok(left.length === 0 ? undefined : `not deleted yet: ${names}`);
    },
  });
  return waited.ok ? waited : err({ ...waited.error, hint: HINT });
}
