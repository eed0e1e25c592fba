/** Queries the cluster for specific objects. Runs on a controller. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type ChartStanding, chartRef, chartStanding } from "../charts/parse.ts";
import { callK0s } from "../call.ts";
import { failureOf } from "../service/control.ts";
import { type FoundObject, type ObjectRef, parseObject } from "./parse.ts";
import {
  type FoundObjects,
  type ObjectId,
  parseFoundObjects,
  portionsOf,
  questionFor,
  type WantedObject,
} from "./wanted.ts";

const QUERY_TIMEOUT_MS = 10_000;

export async function readObject(host: Host, ref: ObjectRef, timeoutMs = QUERY_TIMEOUT_MS): Promise<FoundObject> {
  const { resource, namespace, name } = ref;
  const args = ["kubectl", "get", resource, name, "-n", namespace, "-o", "json"];
  return parseObject(ref, await callK0s(host, args, { timeoutMs }));
}

const BATCH_TIMEOUT_MS = 30_000;

/**
 * Returns those of the objects that exist in the cluster. They are queried in batches, because each query starts the
 * large k0s binary.
 */
export async function findObjects(
  host: Host,
  wanted: readonly (ObjectId | WantedObject)[],
): Promise<Result<FoundObjects, AppError>> {
  const args = ["kubectl", "get", "-f", "-", "-o", "json", "--ignore-not-found"];
  const found: unknown[] = [];
  const unknownKinds = new Set<string>();
  for (const batch of portionsOf(wanted)) {
    const result = await callK0s(host, args, { timeoutMs: BATCH_TIMEOUT_MS, stdin: questionFor(batch) });
    const parsed = parseFoundObjects(result);
    if (parsed === undefined) return fail("kubernetes", `k0s kubectl get: ${failureOf(result)}`);
    found.push(...parsed.found);
    for (const kind of parsed.unknownKinds) unknownKinds.add(kind);
  }
  return ok({ found, unknownKinds });
}

/**
 * Checks whether each named chart exists in the cluster. After the first inconclusive result, the remaining charts get
 * the same result without a query.
 */
export async function readChartStandings(
  host: Host,
  names: readonly string[],
): Promise<ReadonlyMap<string, ChartStanding>> {
  const presences = new Map<string, ChartStanding>();
  let unknown: ChartStanding | undefined;
  for (const name of names) {
    const presence = unknown ?? chartStanding(await readObject(host, chartRef(name)));
    if (presence.is === "unknown") unknown = presence;
    presences.set(name, presence);
  }
  return presences;
}
