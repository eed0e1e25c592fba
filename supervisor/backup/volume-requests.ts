/** Passes tasks to the unit that backs up volumes. systemd runs it once at a time, so a repository has one writer. */
import type { VolumeBackupBody, VolumeCopySelection } from "../../api/volume-backup.ts";
import { isUnitActiveOrStarting } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";

export const VOLUME_BACKUP_UNIT = "corium-volume-backup.service";
const REQUEST_DIRECTORY = "/run/corium/volume-backup";

export interface VolumeTaskRequest extends VolumeBackupBody {
  readonly id: string;
}

/** Returns the task's ID without waiting for it. If the unit is busy, the task runs next. */
export async function requestVolumeTask(
  host: Host,
  task: VolumeBackupBody["task"],
  copy?: VolumeCopySelection,
): Promise<Result<string, AppError>> {
  const id = host.random.uuid();
  const text = copy === undefined ? id : `${id}\n${JSON.stringify(copy)}`;
  const written = await host.files.write(`${REQUEST_DIRECTORY}/${task}`, text, { mode: 0o600 });
  const started = written.ok ? await host.systemd.start(VOLUME_BACKUP_UNIT) : written;
  return started.ok ? ok(id) : started;
}

/** Removes the next request and returns it. */
export async function takeVolumeTask({ files }: Host): Promise<Result<VolumeTaskRequest | undefined, AppError>> {
  for (const task of ["copy", "backup", "check"] as const) {
    const text = await files.readText(`${REQUEST_DIRECTORY}/${task}`);
    if (!text.ok && text.error.code === "ENOENT") continue;
    if (!text.ok) return text;
    const [id = "", copy] = text.value.split("\n");
    const removed = await files.remove(`${REQUEST_DIRECTORY}/${task}`);
    return removed.ok ? ok({ task, id, ...(copy && { copy: JSON.parse(copy) as VolumeCopySelection }) }) : removed;
  }
  return ok(undefined);
}

export async function isVolumeTaskRunning({ systemd }: Host): Promise<Result<boolean, AppError>> {
  const status = await systemd.status(VOLUME_BACKUP_UNIT);
  return status.ok ? ok(isUnitActiveOrStarting(status.value)) : status;
}
