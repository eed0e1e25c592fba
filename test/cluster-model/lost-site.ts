/** Backs up the model's cluster, and loses its machines. */
import type { BackupMetadata } from "../../lib/archive/model.ts";
import { formatBackupFileName } from "../../lib/archive/names.ts";
import { runCctl } from "../support/run-cctl.ts";
import { SAMPLE_BACKUP_CONTENT, SAMPLE_BACKUP_FACTS, encryptSampleBackup } from "../support/sample-backup.ts";
import type { ClusterFile, Entry } from "./cluster-file.ts";
import { CLUSTER_ID, powerOff } from "./cluster.ts";
import { type Site, enrollMachines } from "./process.ts";

/** Puts a backup into the bucket, by default one of the cluster as it is now. Returns its name. */
export async function backUpCluster(
  { cluster, operator }: Pick<Site, "cluster" | "operator">,
  file: Pick<ClusterFile, "backupRecipient">,
  { generation, ...changes }: Partial<BackupMetadata> & { readonly generation?: number } = {},
): Promise<string> {
  file.backupRecipient ??= (await runCctl(operator, ["backup", "key"])).out.trim();
  const controllers = [...cluster.etcd].map(({ name, host }, at) => ({ name, address: host, isSelf: at === 0 }));
  const facts: BackupMetadata = {
    ...SAMPLE_BACKUP_FACTS,
    at: new Date(operator.clock.nowMs() + cluster.time.nowMs()).toISOString(),
    hostname: controllers[0]?.name ?? "",
    cluster: { name: "shop", id: CLUSTER_ID },
    controllers,
    nodes: [...cluster.nodes.keys()],
    ...changes,
  };
  const sealed = await encryptSampleBackup(facts, SAMPLE_BACKUP_CONTENT, [file.backupRecipient]);
  if (!sealed.ok) throw new Error(sealed.error.message);
  const name = formatBackupFileName(facts.hostname, facts.cluster.id, facts.at, undefined, generation);
  cluster.bucket.set(name, sealed.value.bytes);
  cluster.backedUpNodes = new Map(cluster.nodes);
  return name;
}

/** Puts blank machines into the file. The old ones lose power, except for `survivor`, which the operator has overlooked. */
export async function replaceMachines(site: Site, entries: readonly Entry[], survivor?: Entry): Promise<void> {
  for (const entry of entries) {
    if (entry !== survivor) powerOff(site.cluster, entry.machine);
    entry.machine = (await enrollMachines(site, [entry.machine.name]))[0] ?? entry.machine;
  }
}
