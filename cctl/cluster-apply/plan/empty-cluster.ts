/** Keeps a file from creating an empty cluster beside the backups of its earlier one, unless the operator chooses that. */
import { DATASTORE_SUBJECT } from "../../../api/datastore-disk.ts";
import { selectMachinePreferences } from "../../../api/restore-conflict.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { type ClusterSnapshot, planProblem } from "../model.ts";

/** A founder whose reused disk may hold the datastore decides at its first boot, when it can read that disk. */
export function lintEmptyCluster({
  unusedBackup,
  expectedCluster,
  founder,
  request,
}: ClusterSnapshot): readonly Finding[] {
  if (unusedBackup === undefined || expectedCluster !== undefined || founder === undefined) return [];
  // A choice without a subject does not count, because it may have been given for something else.
  if (selectMachinePreferences(founder, request.prefer)[DATASTORE_SUBJECT] === "file") return [];
  return [
    planProblem(
      "restore-conflict",
      `this plan creates a new, EMPTY cluster, but backups of this cluster exist: ${unusedBackup.name} (${unusedBackup.place})`,
      `to restore the cluster: ${request.command} --restore`,
      `to start over without its data, pass --prefer ${founder.toLowerCase()}:${DATASTORE_SUBJECT}=file`,
    ),
  ];
}
