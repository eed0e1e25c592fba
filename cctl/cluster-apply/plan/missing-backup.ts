/** Refuses to create a cluster whose volumes would have no backup, unless its file says so. */
import type { Document } from "../../../config/document.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { type ClusterSnapshot, formatMachineNames, planProblem } from "../model.ts";
import { keepsItsDocument } from "./select.ts";

const holdsVolumes = ({ role, volumes }: Document): boolean => role !== "controller" && volumes !== undefined;

const isUndecided = ({ backup, declinesVolumeBackups }: Document): boolean =>
  backup?.volumes === undefined && declinesVolumeBackups !== true;

export function lintMissingBackup({
  founder,
  restore,
  expectedCluster,
  machines,
}: ClusterSnapshot): readonly Finding[] {
  const founding = machines.find(({ machine }) => machine.name === founder);
  // A cluster that comes back from a backup or from its own disk is not a new one.
  const isComingBack =
    restore !== undefined || expectedCluster?.id !== undefined || expectedCluster?.hasWorkers === true;
  if (founding === undefined || isComingBack || keepsItsDocument(founding)) return [];
  const holders = machines.filter(({ document }) => holdsVolumes(document));
  const uncovered = holders.filter(({ document }) => isUndecided(document));
  if (uncovered.length === 0) return [];
  const owner = uncovered.length === holders.length ? "this cluster" : formatMachineNames(uncovered);
  const hasUnusableBucket = uncovered.some(({ document }) => document.backup?.s3 !== undefined);
  return [
    planProblem(
      "no-volume-backup",
      `the volumes of ${owner} would have no backup, so a dead disk would lose their data`,
      hasUnusableBucket
        ? "remove the path from backup.s3.endpoint, because restic cannot use it, or set backup.volumes.path"
        : "under all, add backup.s3, or backup.volumes.path for a directory on a second disk",
      "to go without, write backup: { enabled: false }, or backup: { volumes: { enabled: false } } to back up only the control plane",
    ),
  ];
}
