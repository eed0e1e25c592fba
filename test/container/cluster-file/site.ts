/** A site of container machines and the cluster file that describes them: three controllers and two workers. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { getContainerNodeFields, type TestClusterNodeSpec } from "../../../sandbox/container/cluster.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";

export interface SiteMachine extends Omit<TestClusterNodeSpec, "fields"> {
  readonly document?: Readonly<Partial<Record<"node" | "network" | "links" | "dns", object>>>;
  /** If this is set, the file lists it instead of the machine's address. */
  readonly mac?: string;
}

export const SITE_CONTROLLERS: readonly SiteMachine[] = [
  { name: "c1", number: 11, role: "controller+worker" },
  { name: "c2", number: 12, role: "controller+worker" },
  { name: "c3", number: 13, role: "controller+worker" },
];
export const SITE_WORKERS: readonly SiteMachine[] = [
  { name: "w1", number: 21, role: "worker" },
  { name: "w2", number: 22, role: "worker" },
];
export const SITE_MACHINES = [...SITE_CONTROLLERS, ...SITE_WORKERS];

/** These two paths are relative to the operator's directory, in which cctl runs. */
export const CLUSTER_FILE = "cluster.yaml";
export const KUBECONFIG_FILE = "kubeconfig";
export const CLUSTER_APPLY = [
  "cluster",
  "apply",
  "-f",
  CLUSTER_FILE,
  "--kubeconfig",
  KUBECONFIG_FILE,
  "--timeout",
  "5m",
];

export interface Site {
  readonly lab: ContainerLab;
  readonly nodes: ReadonlyMap<string, ContainerNode>;
  readonly node: (name: string) => ContainerNode;
  /** Boots a blank machine and leaves it unclaimed. */
  readonly boot: (name: string, number: number) => Promise<ContainerNode>;
  /** Boots blank machines and claims them without a document, so that `cluster apply` needs no terminal. */
  readonly bootAndClaim: (machines: readonly SiteMachine[]) => Promise<void>;
  /** Writes the cluster file. `blocks` has more document fields for each of the file's shared blocks. */
  readonly writeFile: (machines: readonly SiteMachine[], blocks?: SharedBlocks) => void;
}

export type SharedBlocks = Partial<Record<"all" | "controllers" | "workers", object>>;

/** With these members, a new machine changes no other machine's firewall, and can also join by hand. */
export const SUBNET_MEMBERS: SharedBlocks = { all: { firewall: { members: ["10.0.2.0/24"] } } };

/** The file's addresses are in the subnet that the site has when the file is written. */
const formatSiteIp = ({ network }: ContainerLab, number: number): string =>
  `${network.getSiteSegment().prefix}.${number}`;

export const getVirtualIp = (lab: ContainerLab): string => formatSiteIp(lab, 100);

const renderClusterFile = (lab: ContainerLab, machines: readonly SiteMachine[], blocks: SharedBlocks = {}): string =>
  stringify({
    ...blocks,
    all: { cluster: { name: "demo", endpoint: getVirtualIp(lab) }, ...blocks.all },
    controllers: { ha: { enabled: true, virtualIP: `${getVirtualIp(lab)}/24` }, ...blocks.controllers },
    machines: machines.map(({ number, ...machine }) => ({
      ...machine,
      ...(machine.mac === undefined && { address: formatSiteIp(lab, number) }),
      document: { ...machine.document, node: { ...getContainerNodeFields(machine.role), ...machine.document?.node } },
    })),
  });

export function createSite(lab: ContainerLab): Site {
  const nodes = new Map<string, ContainerNode>();
  const boot: Site["boot"] = async (name, number) => {
    const node = await lab.boot(name, number);
    nodes.set(name, node);
    return node;
  };
  return {
    lab,
    nodes,
    boot,
    node: (name) => {
      const node = nodes.get(name);
      if (node === undefined) throw new Error(`${name} was not started`);
      return node;
    },
    bootAndClaim: async (machines) => {
      await Promise.all(machines.map(async ({ name, number }) => await lab.enroll(await boot(name, number))));
    },
    writeFile: (machines, blocks) =>
      writeFileSync(join(lab.operator.directory, CLUSTER_FILE), renderClusterFile(lab, machines, blocks)),
  };
}
