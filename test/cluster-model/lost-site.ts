/** Backs up the model's cluster, and loses its machines. */
import type { BackupMetadata } from "../../lib/archive/model.ts";
import { formatBackupFileName } from "../../lib/archive/names.ts";
import { readDataGeneration } from "../../state/restored.ts";
import { runCctl } from "../support/run-cctl.ts";
import { SAMPLE_BACKUP_CONTENT, SAMPLE_BACKUP_FACTS, encryptSampleBackup } from "../support/sample-backup.ts";
import type { ClusterFile, Entry } from "./cluster-file.ts";
import { type Machine, powerOff } from "./cluster.ts";
import { type BackupData, CLUSTER_ID, type Data } from "./ledger.ts";
import { type Site, enrollMachines } from "./process.ts";

type BackupSite = Pick<Site, "cluster" | "operator">;
type BackupChanges = Partial<BackupMetadata> & { readonly generation?: number };
type BackupFile = Pick<ClusterFile, "backupRecipient">;

/** Puts a backup into the bucket, by default one of the cluster as it is now. Returns its name. */
export function backUpCluster(
  site: BackupSite,
  file: BackupFile,
  changes: BackupChanges = {},
  maker = [...site.cluster.etcd][0],
): Promise<string> {
  const { etcd, nodes, ledger } = site.cluster;
  const former = ledger.replaced.findLast((members) => members.some((one) => one === maker && !etcd.has(one)));
  const controllers = former ?? [...etcd];
  // A member that was off has caught up with the others that run.
  const copies = controllers.flatMap((one) => (one.isOn || one === maker ? (ledger.disks.get(one) ?? []) : []));
  const data = copies.toSorted((a, b) => b.writes.length - a.writes.length)[0] ?? { clusterId: CLUSTER_ID, writes: [] };
  const facts = {
    hostname: maker?.name ?? "",
    ...(maker && { machineId: maker.machineId, ...readDataGeneration(maker.meta) }),
    controllers: controllers.map((one) => ({ name: one.name, address: one.host, isSelf: one === maker })),
    ...changes,
  };
  const content = { ...data, controllers, nodes: new Map(former ? [] : nodes), isStale: former !== undefined };
  return storeBackup(site, file, facts, content, maker);
}

/** Puts a backup of a site with the same names into the bucket. Returns its name. */
export function backUpOtherSite(site: BackupSite, file: BackupFile, data: Data): Promise<string> {
  const facts = { hostname: "m1", controllers: [{ name: "m1", address: "192.0.2.11", isSelf: true }] };
  const content = { ...data, controllers: [], nodes: new Map(), isStale: false };
  return storeBackup(site, file, facts, content, [...site.cluster.etcd][0]);
}

async function storeBackup(
  { cluster, operator }: BackupSite,
  file: BackupFile,
  { generation, ...changes }: BackupChanges,
  data: Omit<BackupData<Machine>, "atMs" | "maker">,
  maker: Machine | undefined,
): Promise<string> {
  file.backupRecipient ??= (await runCctl(operator, ["backup", "key"])).out.trim();
  const facts: BackupMetadata = {
    ...SAMPLE_BACKUP_FACTS,
    at: new Date(operator.clock.nowMs() + cluster.time.nowMs()).toISOString(),
    cluster: { name: "shop", id: data.clusterId },
    nodes: [...data.nodes.keys()],
    ...changes,
  };
  const document = maker?.stored?.text ?? SAMPLE_BACKUP_CONTENT.document;
  const sealed = await encryptSampleBackup(facts, { ...SAMPLE_BACKUP_CONTENT, document }, [file.backupRecipient]);
  if (!sealed.ok) throw new Error(sealed.error.message);
  const name = formatBackupFileName(facts.hostname, facts.cluster.id, facts.at, undefined, generation);
  cluster.bucket.set(name, sealed.value.bytes);
  cluster.ledger.backups.set(name, {
    ...data,
    clusterId: facts.cluster.id,
    atMs: Date.parse(facts.at),
    maker: facts.hostname,
  });
  return name;
}

/** Puts blank machines into the file. The old ones lose power, except for `survivor`, which the operator has overlooked. */
export async function replaceMachines(site: Site, entries: readonly Entry[], survivor?: Entry): Promise<void> {
  for (const entry of entries) {
    if (entry !== survivor) powerOff(site.cluster, entry.machine);
    entry.machine = (await enrollMachines(site, [entry.machine.name]))[0] ?? entry.machine;
  }
}
