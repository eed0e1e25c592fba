import type { Document } from "../config/document.ts";

/** Describes what a changed `backup` block means for the volumes. */
export function describeVolumeBackups(running: Document, backup: NonNullable<Document["backup"]>): readonly string[] {
  const { volumes, s3, schedule, keep, recipients } = backup;
  const wasEnabled = running.backup?.volumes !== undefined;
  if (volumes === undefined) return wasEnabled ? ["volumes are no longer backed up; existing copies are kept"] : [];
  const hasNewKeys = wasEnabled && running.backup?.recipients?.toSorted().join() !== recipients?.toSorted().join();
  return [
    `volumes are copied to ${volumes.path ?? `the bucket ${s3?.bucket}`} on schedule "${schedule}"; only the newest ${volumes.keep ?? keep} copies of each are kept`,
    volumes.consistency === "paused"
      ? `each copy pauses the volume's pods for up to ${volumes.maxPauseSeconds} s`
      : "pods keep running during a copy, so the copy of a database may be unusable",
    ...(volumes.exclude ?? []).map((claim) => `${claim} is not backed up, and starts empty after a restore`),
    ...(volumes.overrides?.length
      ? [`${volumes.overrides.map(({ name }) => name).join(", ")}: the settings in backup.volumes.overrides apply`]
      : []),
    ...(hasNewKeys
      ? ["the copies of volumes need the previous keys until the next backup; run `cctl volume backup ADDR`"]
      : []),
  ];
}
