/** Refuses a newest backup whose data a restore has replaced, as a stale controller's is once it is switched on again. */
import type { StoredBackup } from "../../../api/backup.ts";
import type { BackupManifest } from "../../../lib/archive/model.ts";
import { parseBackupFileName, toBackupClusterId } from "../../../lib/archive/names.ts";
import { parseBackups, sortBackups } from "../../../lib/archive/order.ts";
import { ok } from "../../../lib/core/result.ts";
import type { Known } from "../../engine/model.ts";
import { refuseToChoose } from "./choose-backup.ts";

type Listed = Pick<StoredBackup, "name" | "place">;

/** `others` are the backups at the destinations that are not known to be damaged. */
export function checkBackupNotSuperseded(
  newest: Listed & { readonly manifest: BackupManifest },
  others: readonly Listed[],
): Known<void> {
  const { at, hostname, cluster, dataSinceMs } = newest.manifest;
  const sinceMs = Math.max(dataSinceMs ?? 0, parseBackupFileName(newest.name)?.generation ?? 0);
  const [rival] = sortBackups(parseBackups(others.map(({ name, place }) => ({ name, place }))))
    .filter(({ clusterId, generation }) => clusterId === toBackupClusterId(cluster.id) && generation > sinceMs)
    .toSorted((a, b) => b.generation - a.generation);
  if (rival === undefined) return ok(undefined);
  const origin =
    dataSinceMs === undefined
      ? "whose older release does not say whether its data descends from that restore"
      : "from data that does NOT descend from that restore; it lacks everything that the other controller has written";
  return refuseToChoose("the newest backup may be from a controller that has been replaced", [
    [
      rival.file,
      `made by ${rival.hostname} at ${rival.at}, after a restore (or its unfencing); it lacks later changes`,
    ],
    [newest, `made by ${hostname} at ${at}, ${origin}`],
  ]);
}
