/** Decides which of the backups at a cluster's destinations belong to it, and in which order to try them. */
import type { StoredBackup } from "../../../api/backup.ts";
import { toBackupClusterId } from "../../../lib/archive/names.ts";
import { type ParsedBackup, isInTheFuture, parseBackups, sortBackups } from "../../../lib/archive/order.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import type { Known } from "../../engine/model.ts";

export interface ClusterIdentity {
  /** Undefined if neither the store nor a machine knows it. */
  readonly clusterId: string | undefined;
  /** The names of the file's controllers, in lower case. */
  readonly controllers: readonly string[];
}

export interface BackupChoice<T> {
  /** Newest first. A backup is listed once for each destination that has it. */
  readonly candidates: readonly T[];
  readonly warnings: readonly string[];
}

/** All controllers of a cluster share one sequence, whichever receiver or directory holds their backups. */
function groupByCluster<T extends StoredBackup>(
  backups: readonly T[],
): readonly (readonly ParsedBackup<{ name: string; stored: T }>[])[] {
  const sorted = sortBackups(parseBackups(backups.map((stored) => ({ name: stored.name, stored }))));
  return [...Map.groupBy(sorted, ({ clusterId }) => clusterId).values()];
}

/** Returns, newest first, the backups of each cluster that may be the one that the file describes. */
export const listClustersOfFile = <T extends StoredBackup>(
  backups: readonly T[],
  { clusterId, controllers }: ClusterIdentity,
) =>
  groupByCluster(backups).filter((group) =>
    group.some((each) =>
      clusterId === undefined
        ? controllers.includes(each.hostname.toLowerCase())
        : each.clusterId === toBackupClusterId(clusterId),
    ),
  );

export function chooseBackups<T extends StoredBackup>(
  backups: readonly T[],
  identity: ClusterIdentity,
  nowMs: number,
): Known<BackupChoice<T>> {
  const [own, ...rivals] = listClustersOfFile(backups, identity);
  const refuse = (
    message: string,
    listed: typeof own = groupByCluster(backups).flatMap((group) => group.slice(0, 1)),
  ) =>
    fail("no-backup", message, {
      details: listed.map(({ file }) => `${file.name} in ${file.stored.place}`),
      hint:
        listed.length === 0
          ? "check that the cluster file has backup.enabled: true and the old destination, or pass --backup FILE"
          : "choose one with --backup NAME",
    });
  if (own === undefined) {
    const others = backups.length === 0 ? "" : "; these are the newest of other clusters";
    return refuse(`no backup of this cluster was found${others}`);
  }
  if (rivals.length > 0) {
    const newest = [own, ...rivals].flatMap((group) => group.slice(0, 1));
    return refuse(
      "several clusters have controllers with these names, and your store has no cluster ID for these machines",
      newest,
    );
  }
  const future = own.filter(({ atMs }) => isInTheFuture(atMs, nowMs));
  if (future.length === own.length)
    return refuse("every backup of this cluster is dated in the future by this computer's clock", own);
  return ok({
    candidates: own.flatMap((each) => (future.includes(each) ? [] : each.file.stored)),
    warnings: [
      ...new Set(
        future.map(
          ({ file }) => `${file.name} is dated in the future by this computer's clock, so only --backup selects it`,
        ),
      ),
      ...(identity.clusterId === undefined
        ? ["your store has no cluster ID for these machines, so the backup was matched by its names alone"]
        : []),
    ],
  });
}
