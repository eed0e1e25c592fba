/** Queries the cluster for specific objects. Runs on a controller. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type ChartPresence, chartObjectRef, chartPresenceOf } from "../charts/parse.ts";
import { runK0sCommand } from "../call.ts";
import { describeK0sFailure } from "../service/control.ts";
import { type KubectlGetResult, type KubernetesObjectRef, parseKubectlGet } from "./parse.ts";
import {
  type KubectlBatchResult,
  type KubernetesObjectId,
  parseKubectlBatch,
  splitIntoKubectlBatches,
  formatKubectlGetStdin,
  type ManifestObject,
} from "./batch.ts";

const QUERY_TIMEOUT_MS = 10_000;

export async function readClusterObject(
  host: Host,
  ref: KubernetesObjectRef,
  timeoutMs = QUERY_TIMEOUT_MS,
): Promise<KubectlGetResult> {
  const { resource, namespace, name } = ref;
  const args = ["kubectl", "get", resource, name, "-n", namespace, "-o", "json"];
  return parseKubectlGet(ref, await runK0sCommand(host, args, { timeoutMs }));
}

const BATCH_TIMEOUT_MS = 30_000;

/**
 * Returns those of the objects that exist in the cluster. They are queried in batches, because each query starts the
 * large k0s binary.
 */
export async function findClusterObjects(
  host: Host,
  wanted: readonly (KubernetesObjectId | ManifestObject)[],
): Promise<Result<KubectlBatchResult, AppError>> {
  const args = ["kubectl", "get", "-f", "-", "-o", "json", "--ignore-not-found"];
  const found: unknown[] = [];
  const unknownKinds = new Set<string>();
  for (const batch of splitIntoKubectlBatches(wanted)) {
    const result = await runK0sCommand(host, args, {
      timeoutMs: BATCH_TIMEOUT_MS,
      stdin: formatKubectlGetStdin(batch),
    });
    const parsed = parseKubectlBatch(result);
    if (parsed === undefined) return fail("kubernetes", `k0s kubectl get: ${describeK0sFailure(result)}`);
    found.push(...parsed.found);
    for (const kind of parsed.unknownKinds) unknownKinds.add(kind);
  }
  return ok({ found, unknownKinds });
}

/**
 * Checks whether each named chart exists in the cluster. After the first inconclusive result, the remaining charts get
 * the same result without a query.
 */
export async function readChartPresences(
  host: Host,
  names: readonly string[],
): Promise<ReadonlyMap<string, ChartPresence>> {
  const presences = new Map<string, ChartPresence>();
  let unknown: ChartPresence | undefined;
  for (const name of names) {
    const presence = unknown ?? chartPresenceOf(await readClusterObject(host, chartObjectRef(name)));
    if (presence.is === "unknown") unknown = presence;
    presences.set(name, presence);
  }
  return presences;
}
