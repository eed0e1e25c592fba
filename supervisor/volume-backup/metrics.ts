/** Lists the gauges about the backups of volumes. */
import type { BackedUpVolume, VolumeBackupStatus } from "../../api/volume-backup.ts";
import type { Gauge, Sample } from "../../lib/core/prometheus.ts";

export function listVolumeBackupGauges(status: VolumeBackupStatus | undefined): readonly Gauge[] {
  if (status === undefined) return [];
  // A retained volume and its successor have the same claim, so the path keeps their series apart.
  const byVolume = (pick: (volume: BackedUpVolume) => number | undefined): readonly Sample[] =>
    status.volumes.flatMap((volume): readonly Sample[] => {
      const value = pick(volume);
      return value === undefined ? [] : [[{ volume: volume.name, path: volume.path }, value]];
    });
  return [
    [
      "corium_volume_backup_ok",
      "0 if the backup of the volumes failed, is overdue or is damaged; otherwise 1.",
      status.schedule === undefined ? [] : [[{}, Number(status.problem === undefined)]],
    ],
    [
      "corium_volume_backup_timestamp_seconds",
      "Unix time of the volume's last good copy, or 0 if it has none. Absent if the volume is excluded or has always been empty.",
      byVolume(({ good, isEmpty, isExcluded }) =>
        good ? Date.parse(good.at) / 1000 : isEmpty || isExcluded ? undefined : 0,
      ),
    ],
    [
      "corium_volume_backup_size_bytes",
      "Size of the files in the volume's last good copy.",
      byVolume(({ good }) => good?.sizeBytes),
    ],
    [
      "corium_volume_backup_pause_seconds",
      "How long the last backup paused the volume's pods.",
      byVolume(({ pausedMs }) => pausedMs && pausedMs / 1000),
    ],
  ];
}
