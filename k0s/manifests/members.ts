/** Finds the objects that belong to a manifest stack in the cluster, and the data that depends on them. */
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { findLiveObject } from "../objects/batch.ts";
import { type LiveObject, LIVE_OBJECT_TEMPLATE, STACK_LABEL, listOwners, parseLiveObjects } from "../objects/live.ts";
import { findClusterObjects } from "../objects/query.ts";
import { describeK0sFailure } from "../service/control.ts";

const LIST_TIMEOUT_MS = 60_000;
/** An aggregated API, such as that of metrics-server, may be down. k0s deletes nothing of such a group either. */
const PARTIAL_DISCOVERY = "unable to retrieve the complete list of server APIs";

async function listLiveObjects(
  host: Host,
  resources: readonly string[],
  flags: readonly string[] = [],
): Promise<Result<readonly LiveObject[], AppError>> {
  const args = ["kubectl", "get", resources.join(), "--all-namespaces", ...flags, "-o", LIVE_OBJECT_TEMPLATE];
  const result = await runK0sCommand(host, args, { timeoutMs: LIST_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("kubernetes", `k0s kubectl get: ${describeK0sFailure(result)}`);
  const objects = result.truncated ? undefined : parseLiveObjects(result.stdout);
  return objects === undefined ? fail("kubernetes", "k0s kubectl get: unexpected output") : ok(objects);
}

/** Lists the objects of every kind that carry the stack's label, whatever its files say. */
export async function listStackMembers(host: Host, stack: string): Promise<Result<readonly LiveObject[], AppError>> {
  const result = await runK0sCommand(host, ["kubectl", "api-resources", "--verbs=list,delete", "-o", "name"]);
  const resources = result.stdout.split("\n").filter((line) => line !== "");
  const isUsable = result.exitCode === 0 || result.stderr.includes(PARTIAL_DISCOVERY);
  if (!isUsable || !resources.includes("namespaces"))
    return fail("kubernetes", `k0s kubectl api-resources: ${describeK0sFailure(result)}`);
  return listLiveObjects(host, resources, ["-l", `${STACK_LABEL}=${stack}`]);
}

const DATA_RESOURCES = ["persistentvolumeclaims", "persistentvolumes", "namespaces", "customresourcedefinitions"];

/**
 * Maps the UID of each object that owns a claim, a volume, a Namespace or a CRD, directly or through other objects, to
 * one of those. Kubernetes deletes them with their owner.
 */
export async function findDataOwners(host: Host): Promise<Result<ReadonlyMap<string, LiveObject>, AppError>> {
  const listed = await listLiveObjects(host, DATA_RESOURCES);
  if (!listed.ok) return listed;
  const owners = new Map<string, LiveObject>();
  let level = listed.value.flatMap((data) => data.owners.map((owner) => ({ owner, data })));
  while (level.length > 0) {
    const unseen = level.filter(({ owner, data }) => !owners.has(owner.uid) && owners.set(owner.uid, data));
    const found = await findClusterObjects(
      host,
      unseen.map(({ owner }) => owner),
    );
    if (!found.ok) return found;
    level = unseen.flatMap(({ owner, data }) => {
      const references = getValueAtPath(findLiveObject(owner, found.value), ["metadata", "ownerReferences"]);
      return listOwners(references, owner.namespace).map((next) => ({ owner: next, data }));
    });
  }
  return ok(owners);
}
