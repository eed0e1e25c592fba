/** The operator's wishes, as a cluster file and as what a machine that matches the file must have. */
import { isDeepStrictEqual } from "node:util";
import { type Cluster, type Machine, formatMac } from "./cluster.ts";
import type { Site } from "./process.ts";

export const APPLY_COMMAND = "cluster apply -f cluster.yaml";
export const ROLES = ["controller", "controller+worker", "worker"] as const;
/** `altName` and `patch` restart controllers, and `kubelet` workers. All controllers share `manifest` and `patch`. */
export const SETTINGS = ["time", "altName", "registry", "manifest", "patch", "kubelet", "label", "taint"] as const;

export interface Entry {
  machine: Machine;
  role: (typeof ROLES)[number];
  /** True if the file gives only the machine's MAC address, so that cctl has to find it. */
  hasNoAddress?: boolean;
}

export interface ClusterFile {
  readonly hasMesh: boolean;
  readonly hasVip: boolean;
  /** True if the controllers keep /var/lib/k0s on a RAID array. */
  readonly hasDataDisks?: boolean;
  entries: Entry[];
  endpoint: string;
  /** The version of the file's add-on, if it has one. */
  addonVersion?: string;
  /** The public key to which the controllers encrypt their backups, if they make any. */
  backupRecipient?: string;
  backupFolder?: string;
  backupEndpoint?: string;
  /** How often each setting has been edited. */
  readonly revisions: Record<(typeof SETTINGS)[number], number>;
}

export const createClusterFile = (entries: Entry[], { hasMesh = false, hasVip = false } = {}): ClusterFile => ({
  hasMesh,
  hasVip,
  entries,
  endpoint: "10.0.0.50",
  revisions: { time: 0, altName: 0, registry: 0, manifest: 0, patch: 0, kubelet: 0, label: 0, taint: 0 },
});

function renderSettings({
  revisions: { time, altName, registry, manifest, patch, kubelet, label, taint },
}: ClusterFile) {
  const passwordFrom = { file: `/etc/corium/secrets/registry-${registry}` };
  const content = `{apiVersion: v1, kind: Namespace, metadata: {name: a, labels: {revision: r${manifest}}}}`;
  return {
    node: {
      kubelet: { maxPods: 100 + kubelet },
      labels: { pool: `p${label}` },
      taints: [{ key: `t${taint}`, effect: "NoSchedule" }],
    },
    servers: [`ntp${time}.example.net`],
    subjectAltNames: [`api${altName}.example.net`],
    registries: registry === 0 ? [] : [{ host: "r.example.net", user: "u", passwordFrom }],
    manifests: [{ name: "app", files: [{ name: "a.yaml", content }] }],
    patch: { spec: { api: { extraArgs: { "event-ttl": `${patch + 1}h` } } } },
  };
}

export function writeClusterFile({ operator }: Site, file: ClusterFile): void {
  const { servers, subjectAltNames, registries, manifests, patch, node } = renderSettings(file);
  const ha = { enabled: true, virtualIP: `${file.endpoint}/24` };
  const repository = { name: "depot", url: "https://charts.example.net" };
  const addons = [{ name: "web", chart: "depot/web", version: file.addonVersion, namespace: "web", repository }];
  const s3 = {
    endpoint: file.backupEndpoint ?? "https://s3.test",
    bucket: "shop",
    folder: file.backupFolder,
    accessKeyId: "id",
    secretAccessKey: "key",
  };
  const backup = file.backupRecipient && { backup: { enabled: true, recipients: [file.backupRecipient], s3 } };
  const devices = ["/dev/disk/by-id/ata-A", "/dev/disk/by-id/ata-B"];
  const raid = [{ name: "k0s", level: 1, devices, mountPoint: "/var/lib/k0s" }];
  const content = {
    all: { cluster: { name: "shop", endpoint: file.endpoint, subjectAltNames }, time: { servers }, registries },
    controllers: {
      manifests,
      k0s: { patch },
      ...backup,
      ...(file.hasDataDisks === true && { raid }),
      ...(file.hasVip && { ha }),
      ...(file.addonVersion && { addons }),
    },
    workers: { node },
    ...(file.hasMesh && { mesh: { network: "10.9.0.0/23" } }),
    machines: file.entries.map(({ machine, role, hasNoAddress }) => ({
      name: machine.name,
      role,
      ...(hasNoAddress === true ? { mac: formatMac(machine) } : { address: machine.host }),
    })),
  };
  operator.put("cluster.yaml", JSON.stringify(content));
  operator.put(`secrets/registry-${file.revisions.registry}`, "password", { mode: 0o600 });
}

/** Lists the settings in which the machine's confirmed document or its Node differs from the file. */
export function listDifferences({ nodes }: Cluster, file: ClusterFile, { machine, role }: Entry): readonly string[] {
  const document = machine.stored?.document;
  const wanted = renderSettings(file);
  const compared = {
    role: [document?.role, role],
    endpoint: [document?.cluster.endpoint, file.endpoint],
    time: [document?.time?.servers, wanted.servers],
    registry: [document?.registries?.[0]?.passwordFrom?.file, wanted.registries[0]?.passwordFrom.file],
    ...(role === "worker" && {
      kubelet: [document?.node.kubelet?.maxPods, wanted.node.kubelet.maxPods],
      label: [document?.node.labels["pool"], wanted.node.labels.pool],
      taint: [nodes.get(machine.name)?.taints, [`t${file.revisions.taint}:NoSchedule`]],
    }),
    ...(role !== "worker" && {
      altName: [document?.cluster.subjectAltNames, wanted.subjectAltNames],
      manifest: [document?.manifests[0]?.files[0]?.content, wanted.manifests[0]?.files[0]?.content],
      patch: [JSON.stringify(document?.k0s.patch), JSON.stringify(wanted.patch)],
    }),
  };
  return Object.entries(compared).flatMap(([name, [has, wants]]) => (isDeepStrictEqual(has, wants) ? [] : name));
}
