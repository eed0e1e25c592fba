/** Stores the record of the node's lease. A backup leaves it out, and a reset erases it. */
import type { KeptAddress } from "../../api/network.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type LeaseRecord, leaseRecordSchema, toKeptAddress } from "./model.ts";

type StatePaths = Pick<NodePaths, "stateDir">;

const leaseRecordPath = ({ stateDir }: StatePaths): string => `${stateDir}/state/lease.json`;

/** Returns undefined if the record is missing or damaged. */
export async function readLeaseRecord(
  { files }: Pick<Host, "files">,
  paths: StatePaths,
): Promise<Result<LeaseRecord | undefined, AppError>> {
  const text = await files.readText(leaseRecordPath(paths));
  if (text.ok) return ok(leaseRecordSchema.safeParse(parseJson(text.value)).data);
  return text.error.code === "ENOENT" ? ok(undefined) : text;
}

export const writeLeaseRecord = (
  { files }: Pick<Host, "files">,
  paths: StatePaths,
  record: LeaseRecord,
): Promise<Result<void, AppError>> => files.write(leaseRecordPath(paths), JSON.stringify(record), { mode: 0o600 });

export const removeLeaseRecord = ({ files }: Pick<Host, "files">, paths: StatePaths): Promise<Result<void, AppError>> =>
  files.remove(leaseRecordPath(paths));

const queues = new WeakMap<Host, Promise<unknown>>();

/** Runs the changes of the record one at a time, so that the watch cannot bring back an address during its release. */
export function withLeaseRecordLock<T>(host: Host, change: () => Promise<T>): Promise<T> {
  const result = (queues.get(host) ?? Promise.resolve()).then(change);
  queues.set(
    host,
    result.catch(() => undefined),
  );
  return result;
}

/** Returns the address that the node keeps from its previous subnet, or undefined if it keeps none or that is unknown. */
export async function readKeptAddress(host: Pick<Host, "files">, paths: StatePaths): Promise<KeptAddress | undefined> {
  const record = await readLeaseRecord(host, paths);
  return record.ok && record.value !== undefined ? toKeptAddress(record.value) : undefined;
}
