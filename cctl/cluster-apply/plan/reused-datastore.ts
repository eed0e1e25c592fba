/** Decides what changes for a founder whose reused disk may hold the datastore of an earlier cluster. */
import {
  type ExpectedCluster,
  REUSED_DATASTORE_DISK_CODE,
  isDatastoreOnDataDisk,
} from "../../../api/datastore-disk.ts";
import { parseBackupFileName } from "../../../lib/archive/names.ts";
import type { ClusterSnapshot, PlannedMachine } from "../model.ts";

/** A machine whose first boot is under way has no plan, and has been told what to expect by an earlier run. */
const mayFindDatastore = ({ action, answer, document }: PlannedMachine): boolean =>
  action === "continue"
    ? isDatastoreOnDataDisk(document)
    : answer?.firstBoot?.warnings.some(({ code }) => code === REUSED_DATASTORE_DISK_CODE) === true;

/**
 * Such a founder may bring its old cluster back, so workers in service are no reason to refuse it. The node itself
 * refuses to create another cluster then.
 */
export function withExpectedCluster<Snapshot extends Omit<ClusterSnapshot, "departures">>(
  snapshot: Snapshot,
  recordedId: string | undefined,
): Snapshot {
  const { machines, founder, request, unusedBackup, problems } = snapshot;
  if (request.restore !== undefined || !machines.some((one) => one.label === founder && mayFindDatastore(one)))
    return snapshot;
  const workers = machines.filter(({ status }) => status.bootstrapped);
  const reportedId = workers.find(({ status }) => status.clusterID)?.status.clusterID;
  const expectedCluster: ExpectedCluster = {
    id: reportedId ?? recordedId ?? parseBackupFileName(unusedBackup?.name ?? "")?.clusterId,
    // A destination may be unreachable, or hold backups that a blank machine cannot list.
    backup:
      unusedBackup?.name ??
      (machines.some(({ document }) => document.backup?.enabled) ? "any backup of the cluster" : undefined),
    hasWorkers: workers.length > 0,
  };
  return { ...snapshot, expectedCluster, problems: problems.filter(({ code }) => code !== "no-controller") };
}
