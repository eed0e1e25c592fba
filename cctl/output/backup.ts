/** Formats backups as text. All values come from a node, so they must be escaped. */
import type { Manifest } from "../../lib/archive/model.ts";
import type { BackupsAnswer, BackupStanding } from "../../api/backup.ts";
import { formatSize } from "../../disks/describe.ts";
import { printable, table } from "./printable.ts";
import { time } from "./lists.ts";

export function backupsText({ backups, problems }: BackupsAnswer): string {
  const hasSenders = backups.some(({ sender }) => sender !== undefined);
  const row = (...cells: string[]): string[] => (hasSenders ? cells : cells.slice(0, -1));
  const rows = backups.map(({ name, sizeBytes, place, sender = "-" }) =>
    row(name, formatSize(sizeBytes), place, sender),
  );
  const listed = rows.length === 0 ? "no backups\n" : table(row("NAME", "SIZE", "PLACE", "SENDER"), rows);
  return listed + problems.map((problem) => `not looked at: ${printable(problem)}\n`).join("");
}

export function manifestText(manifest: Manifest): string {
  const { at, hostname, role, cluster, datastore, release, k0sVersion, controllers, nodes } = manifest;
  const rows = [
    ["made", `${time(Date.parse(at))} by ${hostname} (${role})`],
    ["cluster", `${cluster.name} (${cluster.id.slice(0, 8)}), ${datastore}`],
    ["release", `${release}, k0s ${k0sVersion}`],
    ["controllers", controllers.map(({ name }) => name).join(", ")],
    ["nodes", nodes === undefined ? "not known" : nodes.join(", ") || "none"],
  ] as const;
  return rows.map(([label, text]) => `  ${label.padEnd(13)}${printable(text)}\n`).join("");
}

/** Formats the backup row of `cctl status`. Backup problems appear among the health checks instead. */
export function standingText({ schedule, good, due }: BackupStanding): string {
  const last = good === undefined ? "none yet" : `last ${time(Date.parse(good.at))} (${formatSize(good.sizeBytes)})`;
  return printable([schedule, last, ...(due === undefined ? [] : [`next ${due}`])].join(", "));
}
