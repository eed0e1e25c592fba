/** Parses what etcd and the API server report about the datastore's size. */
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";

export interface EtcdAlarm {
  /** The member that raised the alarm. All members obey it, even after that one is gone. */
  readonly memberId: string;
  /** `NOSPACE` or `CORRUPT`. */
  readonly name: string;
}

export interface EtcdStatus {
  readonly clusterId: string;
  readonly memberId: string;
  readonly isLeader: boolean;
  readonly revision: string;
  /** The size of the database file, which is what counts against the quota. */
  readonly sizeBytes: number;
  readonly inUseBytes: number;
  /** Infinity if the quota is turned off. */
  readonly quotaBytes: number;
  readonly alarms: readonly EtcdAlarm[];
}

/** etcd's JSON gateway encodes 64-bit numbers as strings, and omits those that are zero. */
const bytes = z.coerce.number().int();
const statusResponse = z.object({
  header: z.object({ cluster_id: z.string(), member_id: z.string(), revision: z.string() }),
  leader: z.string().optional(),
  dbSize: bytes,
  dbSizeInUse: bytes,
  dbSizeQuota: bytes.optional(),
  errors: z.array(z.string()).default([]),
});

const toQuotaBytes = (reported: number): number => (reported < 0 ? Infinity : reported);

/** The quota is undefined if this version of etcd leaves it out of its status. */
export function parseEtcdStatus(
  text: string,
): (Omit<EtcdStatus, "quotaBytes"> & { readonly quotaBytes: number | undefined }) | undefined {
  const status = statusResponse.safeParse(parseJson(text)).data;
  if (status === undefined) return undefined;
  const { header, leader, dbSize, dbSizeInUse, dbSizeQuota, errors } = status;
  return {
    clusterId: header.cluster_id,
    memberId: header.member_id,
    isLeader: leader === header.member_id,
    revision: header.revision,
    sizeBytes: dbSize,
    inUseBytes: dbSizeInUse,
    quotaBytes: dbSizeQuota === undefined ? undefined : toQuotaBytes(dbSizeQuota),
    alarms: errors.flatMap((line) => {
      const name = /\balarm:\s*(\w+)/.exec(line)?.[1];
      return name === undefined ? [] : { memberId: /\bmemberID:\s*(\d+)/.exec(line)?.[1] ?? "0", name };
    }),
  };
}

export function parseEtcdQuotaMetric(metrics: string): number | undefined {
  const value = Number(/^etcd_server_quota_backend_bytes (\S+)$/m.exec(metrics)?.[1]);
  return Number.isFinite(value) ? toQuotaBytes(value) : undefined;
}

export const hasNoSpaceAlarm = ({ alarms }: Pick<EtcdStatus, "alarms">): boolean =>
  alarms.some(({ name }) => name === "NOSPACE");

export interface ResourceSize {
  /** The name that kubectl accepts, such as `configmaps` or `deployments.apps`. */
  readonly resource: string;
  readonly sizeBytes: number;
}

/** Returns the API server's size estimate for each kind of resource, the largest first. */
export function parseResourceSizes(metrics: string): readonly ResourceSize[] {
  return [...metrics.matchAll(/^apiserver_resource_size_estimate_bytes\{group="(.*)",resource="(.*)"\} (\S+)$/gm)]
    .map(([, group, name = "", size]) => ({ resource: group ? `${name}.${group}` : name, sizeBytes: Number(size) }))
    .filter(({ sizeBytes }) => sizeBytes > 0)
    .toSorted((a, b) => b.sizeBytes - a.sizeBytes);
}
