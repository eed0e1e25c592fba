/** What a first boot of the model does with a datastore that has survived on its data disk. The real comparisons decide. */
import { DATASTORE_SUBJECT } from "../../api/datastore-disk.ts";
import { type RestorePreferences, resolveConflict } from "../../api/restore-conflict.ts";
import type { Document } from "../../config/document.ts";
import { readLastRestoreTimeMs } from "../../state/restored.ts";
import {
  type DatastorePreview,
  type SurvivingDatastore,
  choosesDisk,
  compareWithBackup,
  compareWithJoinedCluster,
} from "../../supervisor/restore/datastore/surviving-plan.ts";
import type { Cluster, Machine } from "./cluster.ts";

/** Returns the time of the cluster's last restore, as a join token has it. */
export const readTokenRestoreTime = ({ etcd: [issuer] }: Cluster): number | undefined =>
  issuer && readLastRestoreTimeMs(issuer.meta);

/** Moves a controller's data disk to the machine that replaces its system disk. */
export function moveDataDisk({ etcd, ledger }: Cluster, from: Machine, to: Machine): void {
  const data = ledger.disks.get(from);
  if (data === undefined || to.dataDisk === undefined) return;
  // A member that was removed knows the members that it had until then.
  const members = ledger.replaced.findLast((all) => all.includes(from)) ?? [...new Set([...etcd, from])];
  ledger.disks.set(to, data);
  to.dataDisk.found = {
    type: "etcd",
    lastWriteMs: 0,
    clusterId: data.clusterId,
    restoredAtMs: readLastRestoreTimeMs(from.meta),
    isHalfRestored: false,
    members: members.map(({ name, host }) => ({ name, address: host })),
  };
}

const compareRestored = ({ host }: Machine, found: SurvivingDatastore, document: Document, clusterId: string) =>
  compareWithBackup(found, { document, addresses: [host] }, { clusterId, at: undefined });

export function previewDataDisk(
  machine: Machine,
  document: Document,
  clusterId: string,
  prefer: RestorePreferences | undefined,
): DatastorePreview {
  const { found, conflict } = machine.dataDisk ?? {};
  if (found === undefined || conflict === undefined) return {};
  return { conflict: resolveConflict(compareRestored(machine, found, document, clusterId), prefer) };
}

/** Returns false if the first boot stops at a conflict. */
export function settleDataDisk(cluster: Cluster, machine: Machine, document: Document): boolean {
  const { dataDisk, restore } = machine;
  if (dataDisk?.found === undefined) return true;
  if (restore === undefined && document.join === undefined) throw new Error("the model cannot resume a cluster");
  const joined = { clusterId: cluster.ledger.current?.clusterId, restoredAtMs: readTokenRestoreTime(cluster) };
  const compared =
    restore === undefined
      ? compareWithJoinedCluster(dataDisk.found, joined)
      : compareRestored(machine, dataDisk.found, document, restore.clusterId);
  const side = dataDisk.prefer?.[DATASTORE_SUBJECT];
  const conflict = compared && resolveConflict(compared, side === undefined ? {} : { [DATASTORE_SUBJECT]: side });
  if (conflict !== undefined && conflict.chosen === undefined) {
    dataDisk.conflict = conflict;
    return false;
  }
  [dataDisk.found, dataDisk.isUsed] = [undefined, conflict !== undefined && choosesDisk(conflict)];
  return true;
}
