/** Keeps the ledger up to date as the model's cluster writes and its machines start. */
import type { Cluster, Machine } from "./cluster.ts";
import { CLUSTER_ID, createEmptyData } from "./ledger.ts";

/** Makes one write, which reaches the controllers that are on. */
export function recordWrite({ ledger, etcd }: Cluster): number {
  const members = [...etcd].filter(({ isOn }) => isOn);
  if (ledger.current === undefined) throw new Error("there is no cluster to write to");
  const writes = [...ledger.current.writes, (ledger.writeCount += 1)];
  const addonVersion = members[0]?.stored?.document.addons[0]?.version;
  ledger.current = { clusterId: ledger.current.clusterId, writes, addonVersion };
  for (const machine of members) ledger.disks.set(machine, ledger.current);
  return ledger.writeCount;
}

/** Records what a machine holds once its first boot has started k0s. Call it before the members of etcd change. */
export function recordFirstBoot({ ledger, etcd }: Cluster, machine: Machine): void {
  const { restore, stored, dataDisk } = machine;
  const { disks, backups } = ledger;
  if (stored?.document.role === "worker")
    return void disks.set(machine, { clusterId: ledger.current?.clusterId ?? CLUSTER_ID, writes: [] });
  const kind = restore !== undefined ? "restore" : stored?.document.join === undefined ? "create" : "join";
  const found = dataDisk && disks.get(machine);
  const restored = restore && (backups.get(restore.name) ?? { clusterId: restore.clusterId, writes: [] });
  const kept = dataDisk?.isUsed === true ? found : undefined;
  const data = kept ?? restored ?? (kind === "join" ? ledger.current : undefined) ?? createEmptyData(ledger);
  const rivals = kind === "join" ? [] : [...etcd].filter(({ isOn }) => isOn);
  if (kind !== "join") {
    ledger.replaced.push([...etcd]);
    ledger.current = data;
  }
  disks.set(machine, data);
  ledger.starts.push({
    machine,
    kind,
    found,
    data,
    isKept: kept !== undefined,
    clusterData: ledger.current ?? data,
    rivals,
  });
}
