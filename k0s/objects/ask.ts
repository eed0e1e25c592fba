/** Asks the cluster, on a controller, for single objects. */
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

const ASK_TIMEOUT_MS = 10_000;

export async function readObject(host: Host, ref: ObjectRef, timeoutMs = ASK_TIMEOUT_MS): Promise<FoundObject> {
  const { resource, namespace, name } = ref;
  const args = ["kubectl", "get", resource, name, "-n", namespace, "-o", "json"];
  return parseObject(ref, await callK0s(host, args, { timeoutMs }));
}

const MANY_TIMEOUT_MS = 30_000;

/** Those of them that there are; many in one question, for each costs the start of a large program. */
export async function findObjects(
  host: Host,
  wanted: readonly (ObjectId | WantedObject)[],
): Promise<Result<FoundObjects, AppError>> {
  const args = ["kubectl", "get", "-f", "-", "-o", "json", "--ignore-not-found"];
  const found: unknown[] = [];
  const unknownKinds = new Set<string>();
  for (const portion of portionsOf(wanted)) {
    const ran = await callK0s(host, args, { timeoutMs: MANY_TIMEOUT_MS, stdin: questionFor(portion) });
    const answer = parseFoundObjects(ran);
    if (answer === undefined) return fail("kubernetes", `k0s kubectl get: ${failureOf(ran)}`);
    found.push(...answer.found);
    for (const kind of answer.unknownKinds) unknownKinds.add(kind);
  }
  return ok({ found, unknownKinds });
}

/** By name. When one can't be told, the cluster is not asked for the others. */
export async function readChartStandings(
  host: Host,
  names: readonly string[],
): Promise<ReadonlyMap<string, ChartStanding>> {
  const standings = new Map<string, ChartStanding>();
  let unknown: ChartStanding | undefined;
  for (const name of names) {
    const standing = unknown ?? chartStanding(await readObject(host, chartRef(name)));
    if (standing.is === "unknown") unknown = standing;
    standings.set(name, standing);
  }
  return standings;
}
