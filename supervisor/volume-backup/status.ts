/** Reports the node's volumes and their last good copies, without contacting the destination. */
import type { HealthProblem } from "../../api/checks/model.ts";
import type { VolumeBackupStatus } from "../../api/volume-backup.ts";
import { usableAgeRecipients } from "../../config/values/age-key.ts";
import type { Document } from "../../config/document.ts";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { NO_BACKUP_KEY_ERROR } from "../backup/model.ts";
import {
  type BackupStatusDependencies,
  createDueTimeReader,
  NO_FUTURE_RUN,
  OVERDUE_GRACE_MS,
} from "../backup/status.ts";
import { isVolumeTaskRunning } from "../backup/volume-requests.ts";
import { findBackupFence } from "../node/lifecycle/fence-file.ts";
import { readMissingVolumes } from "../volumes/missing.ts";
import { volumeDestinationLocation } from "./destination.ts";
import { readVolumeBackupRecord, type VolumeBackupRecord } from "./records.ts";
import { isExcluded } from "./settings.ts";
import { listBackupSources } from "./sources.ts";

/** A first copy over a slow link takes many hours. */
const RUNNING_GRACE_MS = 24 * 60 * 60_000;
const RUN_HINT = "run `cctl volume backup NODE` to back up the volumes now";

/** The returned function rejects if the next due time cannot be determined. */
export function createVolumeBackupStatusReader(
  ports: BackupStatusDependencies,
): (document: Document | undefined) => Promise<VolumeBackupStatus | undefined> {
  const { host, state } = ports;
  const readDueTime = createDueTimeReader(ports);

  // The timer may be older than backup.volumes, so the first backup is due only after the document was applied.
  const readDue = (schedule: string, { lastBackup }: VolumeBackupRecord, appliedAtMs: number) =>
    readDueTime(schedule, lastBackup === undefined ? appliedAtMs : Date.parse(lastBackup.at));

  async function findProblem(
    { schedule, recipients }: NonNullable<Document["backup"]>,
    record: VolumeBackupRecord,
    appliedAtMs: number,
  ): Promise<string | undefined> {
    const { lastBackup, damage } = record;
    const fence = await findBackupFence(ports);
    if (fence !== undefined) return formatErrorOnOneLine(fence);
    if (usableAgeRecipients(recipients).length === 0)
      return `${NO_BACKUP_KEY_ERROR.message}; ${NO_BACKUP_KEY_ERROR.hint}`;
    if (damage !== undefined) return damage;
    if (lastBackup?.problem !== undefined) return `the last run failed: ${lastBackup.problem}; ${RUN_HINT}`;
    const due = await readDue(schedule, record, appliedAtMs);
    if (due === undefined) return NO_FUTURE_RUN;
    const lateMs = host.clock.nowMs() - Date.parse(due);
    if (lateMs <= OVERDUE_GRACE_MS) return undefined;
    const running = await isVolumeTaskRunning(host);
    if (!running.ok || !running.value) return `the backup due at ${due} did not run or was interrupted; ${RUN_HINT}`;
    return lateMs > RUNNING_GRACE_MS ? `the backup due at ${due} is still running; check its destination` : undefined;
  }

  return async (document) => {
    if (document === undefined || (document.volumes ?? document.backup?.volumes) === undefined) return undefined;
    const baseline = state.baseline.get();
    if (baseline === undefined) return undefined;
    const backup = document.backup?.volumes && document.backup;
    const record = readVolumeBackupRecord(state, volumeDestinationLocation(document));
    const { repository, passwordFile, lastBackup, unfinishedSince, lastCheck, rivals, volumes = [] } = record;
    const { sources, error } = await listBackupSources(host, document);
    const problem = error ? formatErrorOnOneLine(error) : backup && (await findProblem(backup, record, baseline.atMs));
    const missing = error ? [] : await readMissingVolumes(host, document);
    const recorded = new Map(volumes.map((volume) => [volume.path, volume]));
    const hasTimer = backup !== undefined && usableAgeRecipients(backup.recipients).length > 0;
    // A failure to get the time must not hide the problem of the last run.
    const due = hasTimer && (await readDue(backup.schedule, record, baseline.atMs).catch(() => undefined));
    return {
      ...(backup && { schedule: backup.schedule, makesSafetyCopies: true }),
      ...(due && { due }),
      ...(repository && { repository }),
      ...(passwordFile && { recipients: passwordFile.recipients }),
      volumes: error
        ? volumes
        : sources.map(({ name, path }) =>
            isExcluded(document, name) ? { name, path, isExcluded: true } : (recorded.get(path) ?? { name, path }),
          ),
      ...(missing.length > 0 && { missing }),
      ...(lastBackup && { lastBackup }),
      ...(unfinishedSince && { unfinishedSince }),
      ...(lastCheck && { lastCheck }),
      ...(rivals && { rivals }),
      ...(problem && { problem }),
    };
  };
}

/** Volumes that the document does not back up are no health problem. */
export function findVolumeBackupProblems(status: VolumeBackupStatus | null | undefined): readonly HealthProblem[] {
  if (status?.schedule === undefined) return [];
  const { problem, rivals: { replacedBy, staleRepositories } = {} } = status;
  const problems: HealthProblem[] = problem === undefined ? [] : [{ code: "volume-backup-failed", cause: problem }];
  if (replacedBy !== undefined) {
    problems.push({
      code: "volumes-taken-over",
      cause: `another machine took over this one's volumes at ${replacedBy.at}, so this one deletes no old copies`,
      fix: `power this machine off or reset it; if it is the live one, reset the other, delete ${replacedBy.file} and run \`cctl volume backup NODE\``,
    });
  }
  if (staleRepositories !== undefined) {
    const cause = `a machine that this one replaced still copies its volumes, to repository ${staleRepositories.join(", ")}`;
    problems.push({ code: "volumes-copied-twice", cause });
  }
  return problems;
}
