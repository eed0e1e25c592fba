/** Renders the node documents for a cluster of container nodes, and boots such a cluster for tests. */
import type { ContainerLab } from "./lab.ts";
import { formatTestNetworkIp } from "./network.ts";
import type { ContainerNode } from "./node.ts";

export const TEST_CLUSTER_VIP = formatTestNetworkIp(100);
export const FIRST_BOOT_TIMEOUT_MS = 600_000;

export type Role = "single" | "controller" | "controller+worker" | "worker";

export interface TestClusterNodeSpec {
  readonly name: string;
  /** The last octet of the node's IP address. */
  readonly number: number;
  readonly role: Role;
  /** Extra top-level fields for the node's document, as YAML. */
  readonly fields?: string;
}

/**
 * Returns the fields that a container node needs in its document's `node` block. Its kubelet measures the host's disk,
 * and by default evicts pods once that is 85% full.
 */
export const getContainerNodeFields = (role: Role): object =>
  role === "controller" ? {} : { kubelet: { eviction: { disk: "1%" } } };

/**
 * Renders a member's node document. The first of `members` creates the cluster. The endpoint is a virtual IP if there
 * are several controllers, and otherwise the only controller's address.
 */
export function renderTestNodeDocument(
  member: TestClusterNodeSpec,
  members: readonly TestClusterNodeSpec[],
  token?: string,
): string {
  const { name, number, role, fields = "" } = member;
  const controllers = members.filter((each) => each.role !== "worker");
  const isHighlyAvailable = controllers.length > 1;
  const endpoint = isHighlyAvailable ? TEST_CLUSTER_VIP : formatTestNetworkIp(controllers[0]?.number ?? number);
  const lines = [
    `role: ${role}`,
    role === "single" ? "cluster: { name: demo }" : `cluster: { name: demo, endpoint: ${endpoint} }`,
    `node: ${JSON.stringify({ name, ...getContainerNodeFields(role) })}`,
    "api: { enabled: true }",
  ];
  if (isHighlyAvailable && role !== "worker")
    lines.push(`ha: { enabled: true, virtualIP: ${TEST_CLUSTER_VIP}/24, authPass: s3gm3nt1 }`);
  if (token !== undefined) lines.push(`join: { token: "${token.trim()}" }`);
  return `${lines.join("\n")}\n${fields}`;
}

export const cctlJoinTokenArguments = (founder: string, { role }: TestClusterNodeSpec): readonly string[] => [
  "join-token",
  founder,
  "--role",
  role === "worker" ? "worker" : "controller",
  "--expiry",
  "1h",
];

interface ClusterBootOptions {
  readonly boot?: (name: string, number: number) => Promise<ContainerNode>;
  readonly documentFor?: (member: TestClusterNodeSpec, token?: string) => string;
}

/** Boots the members and returns them, in the same order, once all are in service. */
export async function bootContainerCluster(
  lab: ContainerLab,
  members: readonly TestClusterNodeSpec[],
  options: ClusterBootOptions = {},
): Promise<readonly ContainerNode[]> {
  const boot = options.boot ?? ((name, number) => lab.boot(name, number));
  const documentFor = options.documentFor ?? ((member, token) => renderTestNodeDocument(member, members, token));
  const founder = Promise.withResolvers<string>();
  return await Promise.all(
    members.map(async (member, index) => {
      const node = await boot(member.name, member.number);
      const token =
        index === 0 ? undefined : await lab.operator.must(cctlJoinTokenArguments(await founder.promise, member));
      await lab.enroll(node, documentFor(member, token));
      await lab.operator.waitInService(member.name, FIRST_BOOT_TIMEOUT_MS);
      if (index === 0) founder.resolve(member.name);
      return node;
    }),
  );
}
