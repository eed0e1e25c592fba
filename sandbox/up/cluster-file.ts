/** Renders the cluster file of `./dev up --container`, which docs/getting-started.md extends. */
import { type Role, TEST_CLUSTER_VIP } from "../container/cluster.ts";
import { formatTestNetworkIp } from "../container/network.ts";

export const DEV_CLUSTER_NAME = "harbour";
const FIRST_NODE_NUMBER = 11;

export interface DevClusterMember {
  readonly name: string;
  /** The last octet of the node's IP address. */
  readonly number: number;
  readonly role: Role;
}

export interface DevClusterMachine extends DevClusterMember {
  /** The forwarded port at which the host reaches the node's API, as HOST:PORT. */
  readonly address: string;
}

/** Two nodes get one controller, because two controllers tolerate no failure either. Larger clusters get three. */
const countControllers = (nodeCount: number): number => (nodeCount < 3 ? 1 : 3);

export function planDevClusterMembers(nodeCount: number): readonly DevClusterMember[] {
  const controllerRole = nodeCount === 1 ? "single" : "controller+worker";
  return Array.from({ length: nodeCount }, (_, index) => ({
    name: `node${index + 1}`,
    number: FIRST_NODE_NUMBER + index,
    role: index < countControllers(nodeCount) ? controllerRole : "worker",
  }));
}

/** Returns the address of the Kubernetes API on the nodes' own network. */
export const getDevClusterEndpoint = (nodeCount: number): string =>
  countControllers(nodeCount) > 1 ? TEST_CLUSTER_VIP : formatTestNetworkIp(FIRST_NODE_NUMBER);

export function renderDevClusterFile(machines: readonly DevClusterMachine[]): string {
  const endpoint = machines.length === 1 ? "" : `, endpoint: ${getDevClusterEndpoint(machines.length)}`;
  const ha = ["controllers:", `  ha: { enabled: true, virtualIP: ${TEST_CLUSTER_VIP}/24 }`];
  const lines = [
    "all: # Settings for every machine.",
    `  cluster: { name: ${DEV_CLUSTER_NAME}${endpoint} }`,
    "  volumes: {} # Volume claims get directories on the node.",
    "  backup: { enabled: false } # A real site names a bucket here.",
    "  node: { kubelet: { eviction: { disk: 1% } } } # The nodes share this computer's disk.",
    "machines: # Each address is a port that is forwarded to a container.",
    ...machines.map(({ name, role, address }) => `  - { name: ${name}, role: ${role}, address: "${address}" }`),
    ...(countControllers(machines.length) > 1 ? ha : []),
  ];
  return `${lines.join("\n")}\n`;
}
