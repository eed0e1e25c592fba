/** Formats what the plan and the result of `cctl cluster apply` say about backups. */
import { describeBackupGaps } from "../../api/messages/backup-warnings.ts";
import { toBackupClusterId } from "../../lib/archive/names.ts";
import { warnOfNewerWorker } from "../cluster/join-version.ts";
import { formatAge, formatWarnings } from "../commands/restore/output.ts";
import type { ChangeRecord } from "../engine/record.ts";
import { formatK0sChange } from "../output/k0s-change.ts";
import { formatPlanSection } from "../output/plan-section.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatRestoreComparison } from "../output/restore-comparison.ts";
import { type ClusterPlan, type PlannedRestore, isNamedIn } from "./model.ts";
import { listBackedUpWorkers } from "./plan/restore.ts";
import { isDiskDatastoreChosen } from "../../api/datastore-disk.ts";

export function formatRestore(plan: ClusterPlan): readonly string[] {
  const { restore } = plan;
  if (restore === undefined) return [];
  const { backup, preview, oldControllers, ageMs } = restore;
  const { hostname, at, cluster } = backup.manifest;
  const { lost = [], kept = [], conflicts = [] } = preview.ok ? preview.value : {};
  const toCheck = oldControllers.map(
    ({ name, address, isRunning }) =>
      `${name}${address === undefined ? "" : ` (${address})`} ${isRunning ? "is still running" : "does not respond; make sure that it is off, not just unreachable"}`,
  );
  return [
    ...[
      `restore from ${backup.name} (${backup.place})`,
      `  made by ${hostname} of cluster ${toBackupClusterId(cluster.id)} at ${at}, ${formatAge(ageMs)}`,
      "  its checksums are correct; they do not prove who wrote it, so check the node and the time",
    ].map((line) => escapeControlChars(line)),
    ...formatK0sChange(preview.ok ? preview.value.k0s : undefined, "  "),
    ...formatRestoreComparison({
      documentChanges: preview.ok ? preview.value.documentChanges : [],
      lost: [
        ...(isDiskDatastoreChosen(conflicts) ? [] : [`every change to the cluster's objects since ${at}`]),
        ...lost,
      ],
      kept,
    }),
    ...formatPlanSection("old controllers that must be powered off", toCheck),
    ...formatWarnings(listRestoreWarnings(plan, restore)),
  ];
}

function listRestoreWarnings(plan: ClusterPlan, restore: PlannedRestore): readonly string[] {
  const { cluster, request, machines } = plan;
  const { backup, preview } = restore;
  const { withoutQuorum, hostname, nodes, predecessors } = backup.manifest;
  const listed = new Set(cluster.machines.map(({ name }) => name.toLowerCase()));
  const absent = listBackedUpWorkers(restore).filter(
    (name) => request.skip.has(name) || !(listed.has(name) || request.remove.has(name)),
  );
  const newer = machines.filter(
    ({ status, machine }) => status.bootstrapped && nodes !== undefined && !isNamedIn(new Set(nodes), machine),
  );
  const founder = machines.find(({ label }) => label === plan.founder);
  const hasCopies = machines.some(({ document }) => document.backup?.volumes !== undefined);
  const when = (condition: boolean, line: string): readonly string[] => (condition ? [line] : []);
  return [
    ...backup.warnings,
    ...describeBackupGaps(backup.manifest),
    ...when(
      withoutQuorum === true,
      `${hostname} had no etcd quorum when it made the backup, so earlier changes may be missing too`,
    ),
    ...(preview.ok ? preview.value.warnings : []),
    ...when(
      !hasCopies && predecessors !== undefined,
      "the backup's document has backup.volumes and the file does not, so the copies of the volumes are NOT restored",
    ),
    ...when(
      !hasCopies && predecessors === undefined && machines.some(({ document }) => document.volumes !== undefined),
      "the file has no backup.volumes, so pods whose volumes were on lost machines cannot start",
    ),
    ...warnOfUnlistedVolumes(cluster, backup),
    ...absent.map(
      (name) =>
        `the workload is incomplete until ${name} is back; if it is gone for good, leave it out of the file and pass --remove ${name}`,
    ),
    ...newer.map(({ label }) => `${label} joined after the backup; afterward, run: cctl restart ${label} k0sworker`),
    ...machines.flatMap((one) => (founder && one.status.bootstrapped ? warnOfNewerWorker(one, founder.status) : [])),
  ];
}

export function formatUnusedBackup({ unusedBackup: backup, founder, expectedCluster }: ClusterPlan): readonly string[] {
  if (backup === undefined || expectedCluster === undefined) return [];
  return [
    `warning: backups of this cluster exist: ${backup.name} (${backup.place}); if the reused disk of ${founder} has a datastore, the first boot stops and shows both`,
    "  to continue on that datastore, add --prefer datastore=disk",
    "  it restores no volumes; with --restore you have the same choice, and lost volumes come back too",
  ].map((line) => escapeControlChars(line));
}

export const describeRestoredState = ({ backup, preview }: PlannedRestore): string =>
  preview.ok && isDiskDatastoreChosen(preview.value.conflicts)
    ? "from the datastore on its data disk"
    : `to its state at ${backup.manifest.at}`;

export function warnOfUnlistedVolumes(
  { machines }: ClusterPlan["cluster"],
  { manifest: { hostname, volumes } }: PlannedRestore["backup"],
): readonly string[] {
  const listed = new Set([hostname, ...machines.map(({ name }) => name)].map((name) => name.toLowerCase()));
  const nodes = [...new Set(volumes?.flatMap(({ node }) => (listed.has(node) ? [] : node)))].join(", ");
  return nodes === "" ? [] : [`the volumes of ${nodes} are not restored, because the file has no machine of that name`];
}

/** A second run of a finished restore must not look like another restore. */
export function describeEarlierRestore({ request, machines }: ClusterPlan, changes: ChangeRecord): readonly string[] {
  const restored = machines.find(({ status }) => status.restore !== undefined);
  if (request.restore === undefined || restored === undefined) return [];
  if (request.restore.isFinished !== true && !changes.isEmpty()) return [];
  return [
    `the cluster was restored earlier, from ${restored.status.restore?.backup}, and was not restored again`,
    `to return a running cluster to a backup: cctl restore ${restored.client.name} FILE`,
  ];
}

/** The JSON has neither the backup's document nor its secrets. */
export const toRestoreJson = (plan: ClusterPlan, restore: PlannedRestore): object => ({
  backup: restore.backup.name,
  place: restore.backup.place,
  at: restore.backup.manifest.at,
  hostname: restore.backup.manifest.hostname,
  clusterID: restore.backup.manifest.cluster.id,
  ...(restore.preview.ok && restore.preview.value.k0s && { k0s: restore.preview.value.k0s }),
  lost: restore.preview.ok ? restore.preview.value.lost : [],
  ...(restore.preview.ok && { documentChanges: restore.preview.value.documentChanges }),
  oldControllers: restore.oldControllers,
  warnings: listRestoreWarnings(plan, restore),
});
