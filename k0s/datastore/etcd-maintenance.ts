/** Reads the size and the alarms of this node's etcd member, and reclaims its space. No program is started. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { formatSize } from "../../lib/core/size.ts";
import { requestLocalEtcd } from "../cluster/etcd-gateway.ts";
import { K0S_DATA_DIR } from "../paths.ts";
import { type EtcdAlarm, type EtcdStatus, parseEtcdQuotaMetric, parseEtcdStatus } from "./parse.ts";

const ETCD_DATA_DIR = `${K0S_DATA_DIR}/etcd`;
const REWRITE_TIMEOUT_MS = 5 * 60_000;
/** etcd allocates its next log file in advance, and exits if it cannot. */
const LOG_FILE_BYTES = 64 * 1024 * 1024;

/** This works without a quorum, unlike etcd's request for the list of alarms. */
export async function readEtcdStatus(host: Host): Promise<Result<EtcdStatus, AppError>> {
  const response = await requestLocalEtcd(host, "status", "/v3/maintenance/status", { post: "{}" });
  if (!response.ok) return response;
  const status = parseEtcdStatus(response.value);
  if (status === undefined) return fail("etcd", "the response from etcd is not a status");
  if (status.quotaBytes !== undefined) return ok({ ...status, quotaBytes: status.quotaBytes });
  const metrics = await requestLocalEtcd(host, "metrics", "/metrics", { maxBytes: 4 * 1024 * 1024 });
  if (!metrics.ok) return metrics;
  const quotaBytes = parseEtcdQuotaMetric(metrics.value);
  return quotaBytes === undefined ? fail("etcd", "etcd does not report its quota") : ok({ ...status, quotaBytes });
}

/** Discards the old versions of all keys on every member, and waits until this member has done so. */
export async function compactEtcd(host: Host): Promise<Result<unknown, AppError>> {
  const status = await readEtcdStatus(host);
  if (!status.ok) return status;
  const post = JSON.stringify({ revision: status.value.revision, physical: true });
  const result = await requestLocalEtcd(host, "compaction", "/v3/kv/compaction", {
    post,
    timeoutMs: REWRITE_TIMEOUT_MS,
  });
  return !result.ok && result.error.message.includes("revision has been compacted") ? ok(undefined) : result;
}

/**
 * Shrinks this member's database file, and returns its new status. The member serves no requests meanwhile. etcd writes
 * a copy and renames it, so a power loss leaves either the old file or the new one.
 */
export async function defragmentEtcd(host: Host): Promise<Result<EtcdStatus, AppError>> {
  const status = await readEtcdStatus(host);
  if (!status.ok) return status;
  const free = await host.large.freeBytes(ETCD_DATA_DIR);
  if (!free.ok) return free;
  const neededBytes = status.value.inUseBytes + LOG_FILE_BYTES;
  if (free.value < neededBytes) {
    const message = `defragmenting etcd needs ${formatSize(neededBytes)} in ${ETCD_DATA_DIR}, but only ${formatSize(free.value)} is free`;
    return fail("no-room", message, { hint: "free some disk space first; see `cctl disk usage NODE`" });
  }
  const request = { post: "{}", timeoutMs: REWRITE_TIMEOUT_MS };
  const result = await requestLocalEtcd(host, "defragmentation", "/v3/maintenance/defragment", request);
  return result.ok ? readEtcdStatus(host) : result;
}

export async function disarmEtcdAlarms(host: Host, alarms: readonly EtcdAlarm[]): Promise<Result<void, AppError>> {
  for (const { memberId, name } of alarms) {
    const post = JSON.stringify({ action: "DEACTIVATE", memberID: memberId, alarm: name });
    const result = await requestLocalEtcd(host, "alarm disarm", "/v3/maintenance/alarm", { post });
    if (!result.ok) return result;
  }
  return ok(undefined);
}
