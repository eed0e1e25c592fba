/** Formats volumes and their copies as text. All values come from a node, so they must be escaped. */
import { describeDeletedVolume } from "../../api/messages/deleted-volumes.ts";
import { describeKeptVolume } from "../../api/messages/kept-volumes.ts";
import type { BackedUpVolume, VolumeBackupAnswer, VolumeBackupStatus } from "../../api/volume-backup.ts";
import { formatSize } from "../../lib/core/size.ts";
import { formatTimestamp } from "./lists.ts";
import { escapeControlChars, formatAlignedTable, formatEscapedLines, formatShortDuration } from "./printable.ts";
import { formatNameList } from "../../lib/core/name-list.ts";

const MAX_NAMES_IN_STATUS = 5;

function formatCells(
  { name, good, pausedMs, isEmpty, isExcluded, problem }: BackedUpVolume,
  nowMs: number,
): readonly string[] {
  if (isExcluded === true) return [name, "-", "-", "-", "excluded"];
  const pause = pausedMs ? `copied, paused for ${(pausedMs / 1000).toFixed(1)} s` : "copied";
  const lastRun = problem !== undefined ? "failed" : isEmpty === true ? "empty, not copied" : good ? pause : "-";
  if (good === undefined) return [name, "none", "-", "-", lastRun];
  const age = formatShortDuration(Math.max(0, Math.round((nowMs - Date.parse(good.at)) / 1000)));
  return [name, `${age} ago`, formatSize(good.sizeBytes), good.consistency, lastRun];
}

export const VOLUME_TABLE_HEADERS = ["VOLUME", "LAST GOOD COPY", "SIZE", "CONSISTENCY", "LAST RUN"] as const;

export const listVolumeRows = (
  { volumes, missing = [], kept = [] }: VolumeBackupStatus & Pick<VolumeBackupAnswer, "kept">,
  nowMs: number,
): readonly (readonly string[])[] => [
  ...volumes.map((volume) => {
    const isKept = kept.some(({ path }) => path === volume.path);
    return formatCells(isKept ? { ...volume, name: `${volume.name} (kept)` } : volume, nowMs);
  }),
  ...missing.map(({ name }) => [name, "-", "-", "-", "directory missing"]),
];

export const listVolumeWarnings = ({ volumes }: VolumeBackupStatus): readonly string[] =>
  volumes.flatMap(({ name, warnings = [] }) => warnings.map((warning) => `warning: ${name}: ${warning}`));

export function formatVolumeTable(status: VolumeBackupStatus, nowMs: number): string {
  const rows = listVolumeRows(status, nowMs);
  if (rows.length === 0) return "no volumes\n";
  return formatAlignedTable(VOLUME_TABLE_HEADERS, rows) + formatEscapedLines(listVolumeWarnings(status));
}

export function formatVolumeList(status: VolumeBackupAnswer, nowMs: number): string {
  const table = status.volumes.length === 0 && status.problem !== undefined ? "" : formatVolumeTable(status, nowMs);
  return table + formatEscapedLines(listVolumeNotes(status));
}

export function listVolumeNotes(status: VolumeBackupAnswer): readonly string[] {
  const { volumes, schedule, repository, lastCheck, problem, isRunning, unfinishedSince } = status;
  const failures = volumes.flatMap((each) => (each.problem === undefined ? [] : [`${each.name}: ${each.problem}`]));
  const notes = [
    repository && `repository: ${repository}`,
    lastCheck && `last check: ${formatTimestamp(Date.parse(lastCheck.at))}, ${lastCheck.problem ? "failed" : "passed"}`,
    isRunning && "a backup or check is running",
    !isRunning &&
      unfinishedSince &&
      `the backup that started at ${formatTimestamp(Date.parse(unfinishedSince))} was interrupted; \`cctl volume backup\` runs it again`,
    schedule === undefined &&
      volumes.length > 0 &&
      "these volumes are not backed up; add backup.volumes to the document",
    problem,
    ...(status.missing ?? []).map((each) => each.problem),
    ...(status.kept ?? []).map(describeKeptVolume),
    ...(status.deleted ?? []).map(describeDeletedVolume),
    ...failures.filter((failure) => problem?.includes(failure) !== true),
    ...volumes.map(
      ({ name, stagingProblem }) =>
        stagingProblem && `${name}: its pods waited for the upload, because it could not be staged: ${stagingProblem}`,
    ),
  ];
  return notes.flatMap((note) => note || []);
}

/** Formats the row of `cctl status`, or returns false if there are no volumes. Problems appear among the health checks. */
export function formatVolumeBackupStatus(status: VolumeBackupStatus | undefined): string | false {
  if (status === undefined || status.volumes.length === 0) return false;
  const listNames = (names: readonly string[]): string => formatNameList(names, MAX_NAMES_IN_STATUS);
  const copied = status.volumes
    .flatMap(({ name, good }) => (good === undefined ? [] : [{ name, atMs: Date.parse(good.at) }]))
    .toSorted((a, b) => a.atMs - b.atMs)
    .map(({ name, atMs }) => `${name} ${formatTimestamp(atMs)}`);
  const uncopied = status.volumes.flatMap(({ name, good, isEmpty, isExcluded }) =>
    good ? [] : isExcluded ? `${name} (excluded)` : isEmpty ? `${name} (empty)` : name,
  );
  const warned = status.volumes.flatMap(({ name, warnings, stagingProblem }) =>
    (warnings ?? stagingProblem) ? name : [],
  );
  const parts = [
    warned.length > 0 && `\`cctl volume list\` has warnings about ${listNames(warned)}`,
    uncopied.length > 0 && `no backup of ${listNames(uncopied)}`,
    copied.length > 0 && `last backup of ${listNames(copied)}`,
  ];
  return escapeControlChars(parts.filter(Boolean).join("; "));
}
