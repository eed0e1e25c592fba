/** Decides which of the backups at a cluster's destinations belong to it, and in which order to try them. */
import type { StoredBackup } from "../../../api/backup.ts";
import { formatConflict } from "../../../api/messages/restore-conflict.ts";
import { toBackupClusterId } from "../../../lib/archive/names.ts";
import { type ParsedBackup, isInTheFuture, parseBackups, sortBackups } from "../../../lib/archive/order.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { shellQuote } from "../../../lib/core/shell-quote.ts";
import type { Known } from "../../engine/model.ts";

export interface ClusterIdentity {
  /** Undefined if neither the store nor a machine knows it. */
  readonly clusterId: string | undefined;
  /** True if a surviving machine has reported `clusterId`. The store's may be of a cluster that was since created again. */
  readonly isReported: boolean;
  /** The IDs in the records that share no machine with the file, but have its name and endpoint. */
  readonly likelyIds: readonly string[];
  /** The IDs in all records of this name that share no machine with the file. */
  readonly otherIds: readonly string[];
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
  { clusterId, controllers }: Pick<ClusterIdentity, "clusterId" | "controllers">,
) =>
  groupByCluster(backups).filter((group) =>
    group.some((each) =>
      clusterId === undefined
        ? controllers.includes(each.hostname.toLowerCase())
        : each.clusterId === toBackupClusterId(clusterId),
    ),
  );

/** Refuses to choose between backups. Each side has the reason for which it may be the right one. */
export function refuseToChoose(
  message: string,
  sides: readonly (readonly [backup: Pick<StoredBackup, "name" | "place">, reason: string])[],
): Known<never> {
  const details = formatConflict({
    subject: "backup",
    sides: sides.map(([{ name, place }, description]) => ({
      id: place,
      description,
      instead: `to choose it, add --backup ${shellQuote(name)}`,
    })),
  });
  return fail("restore-conflict", message, { details, hint: "choose one with --backup NAME; --yes does not choose" });
}

type Group = readonly ParsedBackup<{ name: string; stored: StoredBackup }>[];

/** Returns a cluster's last backup, after that of its last restore if a replaced controller may have made the last. */
function listLastBackups(group: Group): Group {
  const generation = Math.max(...group.map((each) => each.generation));
  const restored = group.find((each) => each.generation === generation);
  return [...new Set([restored ?? [], group.slice(0, 1)].flat())];
}

const isOfAny = (ids: readonly string[], { clusterId }: Group[number]): boolean =>
  ids.some((id) => toBackupClusterId(id) === clusterId);

/** True if `other` made all of its several backups while `own` paused, as when a machine of `own` was switched on again. */
function fillsPause(other: Group, own: Group): boolean {
  const times = other.map(({ atMs }) => atMs).toSorted((a, b) => a - b);
  const [first = 0, last = 0] = [times[0], times.at(-1)];
  return first < last && own.some(({ atMs }) => atMs < first) && own.every(({ atMs }) => atMs < first || atMs > last);
}

/** Checks the newest backup of the cluster that was found against the store and the other clusters at the destination. */
function checkIdentity(
  own: Group,
  backups: readonly StoredBackup[],
  { clusterId, isReported, likelyIds, otherIds, controllers }: ClusterIdentity,
): Known<readonly string[]> {
  const describe = ({ clusterId: id, hostname, at }: Group[number]): string => `${hostname} of cluster ${id} at ${at}`;
  const last = listLastBackups(own);
  if (isReported) return ok([]);
  if (clusterId === undefined && likelyIds.length === 0)
    return ok(["your store has no cluster ID for these machines, so the backup was matched by its names alone"]);
  if (clusterId === undefined) {
    const known = likelyIds.map(toBackupClusterId).join(", ");
    return own.some((each) => isOfAny(likelyIds, each))
      ? ok([])
      : refuseToChoose(
          `no backup was found of the cluster that your store has with this name and endpoint (${known}); check the file's backup destination`,
          last.map((each) => [each.file.stored, `made by ${describe(each)}, which may be ANOTHER SITE`]),
        );
  }
  const namesakes = listClustersOfFile(backups, { clusterId: undefined, controllers }).filter(
    (group) => !group.some((each) => isOfAny([clusterId, ...otherIds], each)),
  );
  const isNewer = ({ atMs }: Group[number]): boolean => last.some((each) => atMs > each.atMs);
  // An old file still matches the record of a cluster that was given up. Two sites would have backups side by side.
  const successors = groupByCluster(backups)
    .filter((group) => group.every((each) => isOfAny(likelyIds, each) && !isOfAny([clusterId], each)))
    .filter((group) => group.every(isNewer) || fillsPause(group, own));
  const newer = [
    ...successors,
    ...namesakes.filter((group) => listLastBackups(group).some(isNewer) || fillsPause(group, own)),
  ].flatMap(listLastBackups);
  if (newer.length === 0)
    return ok(
      namesakes
        .flatMap(listLastBackups)
        .map((each) => `not used: another cluster with these names was last backed up by ${describe(each)}`),
    );
  const stale = successors.length === 0 ? "your store" : "the cluster file";
  return refuseToChoose(`${stale} may be out of date: another cluster with these names may have newer data`, [
    ...last.map((each) => [each.file.stored, `made by ${describe(each)}, the cluster in your store`] as const),
    ...newer.map(
      (each) =>
        [each.file.stored, `made by ${describe(each)}, which is another site or this one created again`] as const,
    ),
  ]);
}

export function chooseBackups<T extends StoredBackup>(
  backups: readonly T[],
  identity: ClusterIdentity,
  nowMs: number,
): Known<BackupChoice<T>> {
  const [own, ...rivals] = listClustersOfFile(backups, identity);
  const refuse = (message: string, listed: Group = groupByCluster(backups).flatMap(listLastBackups)) =>
    fail("no-backup", message, {
      details: listed.map(({ file }) => `${file.name} in ${file.stored.place}`),
      hint:
        listed.length === 0
          ? "check that the cluster file has a backup block with the old destination and without enabled: false, or pass --backup FILE"
          : "choose one with --backup NAME",
    });
  if (own === undefined) {
    const others = backups.length === 0 ? "" : "; these are the newest of other clusters";
    return refuse(`no backup of this cluster was found${others}`);
  }
  // The store's cluster may have been backed up only by controllers that an old file lacks.
  const likely = identity.clusterId === undefined ? identity.likelyIds : [];
  const recorded = likely.flatMap((clusterId) => listClustersOfFile(backups, { ...identity, clusterId }));
  const clusters = new Map([own, ...rivals, ...recorded].map((group) => [group[0]?.clusterId, group]));
  if (clusters.size > 1) {
    const newest = [...clusters.values()].flatMap(listLastBackups);
    return refuse(
      "several clusters have controllers with these names, and your store has no cluster ID for these machines",
      newest,
    );
  }
  const future = own.filter(({ atMs }) => isInTheFuture(atMs, nowMs));
  const present = own.filter((each) => !future.includes(each));
  const [[highest], [newest]] = [own, present];
  if (highest === undefined || newest === undefined)
    return refuse("every backup of this cluster is dated in the future by this computer's clock", own);
  if (highest !== newest) {
    return refuseToChoose("a clock was or is wrong, so it is unknown which backup is the newest", [
      [highest.file.stored, `dated ${highest.at}, in the future by this computer's clock`],
      [newest.file.stored, `dated ${newest.at}, the newest of the others`],
    ]);
  }
  const warnings = checkIdentity(present, backups, identity);
  if (!warnings.ok) return warnings;
  // Each of these has been followed by a backup with a plausible date.
  const passedOver = future.map(
    ({ file }) => `${file.name} is dated in the future by this computer's clock, so only --backup selects it`,
  );
  return ok({
    candidates: present.map(({ file }) => file.stored),
    warnings: [...new Set(passedOver), ...warnings.value],
  });
}

/** Lists, oldest first, the backups that the cluster has made since the one of this name. */
export function listLaterBackups<T extends StoredBackup>(backups: readonly T[], name: string) {
  const group = groupByCluster(backups).find((each) => each.some(({ file }) => file.name === name)) ?? [];
  const position = group.findIndex(({ file }) => file.name === name);
  return group.slice(0, position).toReversed();
}
