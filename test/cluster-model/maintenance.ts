/** The commands other than `cluster apply` that change a running cluster. */
import type { ClusterFile } from "./cluster-file.ts";
import type { Machine } from "./cluster.ts";
import type { Site } from "./process.ts";

export interface Maintenance {
  readonly command: string;
  readonly isDone: () => boolean;
}

const listMachines = ({ entries }: ClusterFile, exceptRole?: string): readonly Machine[] =>
  entries.flatMap(({ machine, role }) => (role === exceptRole ? [] : machine));

const formatHosts = (machines: readonly Machine[]): string => machines.map(({ host }) => host).join(" ");

function rotate({ operator, cluster }: Site, words: string, machines: readonly Machine[], name: string): Maintenance {
  const password = `pw${cluster.runCount}`;
  operator.put("password", password, { mode: 0o600 });
  return {
    command: `${words} ${formatHosts(machines)} -f password`,
    isDone: () => machines.every(({ secrets }) => secrets.get(name) === password),
  };
}

/** Each function creates the need for its command. */
export const MAINTENANCE = {
  renewal: (_site, file) => {
    // Every machine acts as if it had a kubelet, so that most clusters have several controllers to restart.
    const machines = listMachines(file);
    for (const [at, machine] of machines.entries()) machine.kubeletCertificate = at % 2 === 0 ? "expiring" : "expired";
    return {
      command: "pki renew-kubelet -f cluster.yaml",
      isDone: () => machines.every(({ kubeletCertificate }) => kubeletCertificate === "valid"),
    };
  },
  upgrade: ({ cluster }, file) => {
    const version = String(cluster.runCount + 2);
    const isUpgraded = ({ name, releases }: Machine): boolean =>
      releases.running === version && cluster.nodes.get(name)?.cordon !== "upgrade";
    return {
      command: `upgrade -f cluster.yaml https://releases.example.net/${version}.raucb`,
      isDone: () => listMachines(file).every(isUpgraded) && cluster.lease === undefined,
    };
  },
  names: ({ cluster }, file) => {
    const [controllers, name] = [listMachines(file, "worker"), `k${cluster.runCount}.example.net`];
    return {
      command: `cluster sans ${formatHosts(controllers)} --add ${name}`,
      isDone: () => controllers.every(({ stored }) => stored?.document.cluster.subjectAltNames.includes(name)),
    };
  },
  vrrp: (site, file) => rotate(site, "cluster vrrp-password", listMachines(file, "worker"), "vrrp"),
  registry: (site, file) =>
    rotate(site, "cluster registry-password --registry r.example.net", listMachines(file), "registry"),
} satisfies Record<string, (site: Site, file: ClusterFile) => Maintenance>;
