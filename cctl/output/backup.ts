/** Formats backups as text. All values come from a node, so they must be escaped. */
import type { BackupManifest } from "../../lib/archive/model.ts";
import { formatColumns } from "../../lib/core/columns.ts";
import type { BackupsAnswer, BackupStanding } from "../../api/backup.ts";
import { describeBackupGaps } from "../../api/messages/backup-warnings.ts";
import { formatRunTime } from "../../api/messages/next-run.ts";
import type { VolumeBackupStatus } from "../../api/volume-backup.ts";
import { formatSize } from "../../lib/core/size.ts";
import { escapeControlChars, formatAlignedTable, formatShortDuration } from "./printable.ts";
import { formatTimestamp } from "./lists.ts";

export function formatBackupList({ backups, problems }: BackupsAnswer): string {
  const hasSenders = backups.some(({ sender }) => sender !== undefined);
  const row = (...cells: string[]): string[] => (hasSenders ? cells : cells.slice(0, -1));
  const rows = backups.map(({ name, sizeBytes, place, sender = "-" }) =>
    row(name, formatSize(sizeBytes), place, sender),
  );
  const listed =
    rows.length === 0 ? "no backups\n" : formatAlignedTable(row("NAME", "SIZE", "DESTINATION", "SENDER"), rows);
  return listed + problems.map((problem) => `not listed: ${escapeControlChars(problem)}\n`).join("");
}

export function formatBackupManifest(manifest: BackupManifest): string {
  const { at, hostname, role, cluster, datastore, release, k0sVersion, controllers, nodes } = manifest;
  const rows = [
    ["created", `${formatTimestamp(Date.parse(at))} by ${hostname} (${role})`],
    ["cluster", `${cluster.name} (${cluster.id.slice(0, 8)}), ${datastore}`],
    ["release", `${release}, k0s ${k0sVersion}`],
    ...(manifest.encryptedSecrets === true
      ? [["secrets", `encrypted; a restore needs release ${release} or later, and no other key`] as const]
      : []),
    ["controllers", controllers.map(({ name }) => name).join(", ")],
    ["nodes", nodes === undefined ? "unknown" : nodes.join(", ") || "none"],
    ...(manifest.withoutQuorum === true
      ? [["warning", "etcd had no quorum, so the last writes may be missing"] as const]
      : []),
    ...describeBackupGaps(manifest).map((warning) => ["warning", warning] as const),
  ] as const;
  const escaped = rows.map(([label, text]) => [label, escapeControlChars(text)] as const);
  return formatColumns(escaped, { width: 13, indent: "  " });
}

/** Formats the backup row of `cctl status`. Backup problems appear among the health checks instead. */
export function formatBackupStatus({ schedule, good, due, isLocalOnly }: BackupStanding): string {
  const last =
    good === undefined ? "none yet" : `last ${formatTimestamp(Date.parse(good.at))} (${formatSize(good.sizeBytes)})`;
  const where = isLocalOnly === true ? ["on this node only"] : [];
  return escapeControlChars([schedule, last, ...where, ...formatDue(schedule, due)].join(", "));
}

/** Formats the backup row of a worker, which backs up only its volumes. */
export const formatWorkerBackupStatus = ({ schedule, due }: Partial<VolumeBackupStatus> = {}): string | false =>
  schedule !== undefined && escapeControlChars([schedule, ...formatDue(schedule, due)].join(", "));

const formatDue = (schedule: string, due: string | undefined): readonly string[] =>
  due === undefined ? [] : [`next ${formatRunTime(due, schedule)}`];

const CLOCK_TOLERANCE_MS = 300_000;

/** Formats the age of a site's last backup. A wrong clock must not make an old backup look new. */
export function formatBackupAge(atMs: number | null | undefined, nowMs: number, isLocalOnly = false): string {
  if (atMs === undefined) return "unknown";
  if (atMs === null) return "none";
  if (atMs > nowMs + CLOCK_TOLERANCE_MS) return "future-dated";
  return formatShortDuration(Math.max(0, nowMs - atMs) / 1000) + (isLocalOnly ? ",local" : "");
}
