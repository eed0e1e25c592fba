/**
 * The cluster that the test cases in this directory share: three controllers with a virtual IP, a worker, and a custom
 * CNI.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeAnswer } from "../../../api/wire.ts";
import { parseK0sLeader } from "../../../k0s/cluster/parse.ts";
import { startChartRepository } from "../../qemu/harness/chart-repository.ts";
import { HANDOVER_BLOCKS } from "../../qemu/harness/documents.ts";
import { createTestCa, startTestHttpServer } from "../../qemu/harness/http.ts";
import type { TestCctlUser, CctlRunResult } from "../../../sandbox/qemu/node.ts";
import {
  FIRST_BOOT_TIMEOUT_MS,
  getContainerNodeFields,
  type Role,
  TEST_CLUSTER_VIP,
} from "../../../sandbox/container/cluster.ts";
import { eventually } from "../harness/eventually.ts";
import { installFakeCni } from "../harness/gitops.ts";
import { type ContainerLab, createContainerTestLab } from "../../../sandbox/container/lab.ts";
import { formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";

/** The role of each node. The number in a node's name is the last octet of its address. */
export const FLEET_ROLES = {
  n11: "controller+worker",
  n12: "controller+worker",
  n13: "controller",
  n14: "worker",
} as const;
export type FleetNodeName = keyof typeof FLEET_ROLES;
export const FLEET_CONTROLLERS: readonly FleetNodeName[] = ["n11", "n12", "n13"];
export const FLEET_WORKER: FleetNodeName = "n14";
export const parseNodeNumber = (name: FleetNodeName): number => Number(name.slice(1));

export interface HaFleet {
  readonly lab: ContainerLab;
  readonly operator: TestCctlUser;
  readonly chartsUrl: string;
  readonly node: (name: FleetNodeName) => ContainerNode;
  /** Runs cctl with enough time to restart every controller. */
  readonly cctl: (...argv: readonly string[]) => Promise<CctlRunResult>;
  /** Like `cctl`, but returns the standard output and throws on a failure. */
  readonly must: (...argv: readonly string[]) => Promise<string>;
  /** Every node but n11 waits for its token at a URL that ends in `tokenName`. */
  readonly documentOf: (name: FleetNodeName, options?: DocumentOptions) => string;
  /** Boots a blank machine that trusts the token server, and gives it the document. */
  readonly enroll: (name: string, number: number, document: string) => Promise<ContainerNode>;
  readonly publishToken: (tokenName: string, role: Role) => Promise<void>;
  /** Writes a file into cctl's working directory and returns its name. */
  readonly writeFile: (name: string, text: string) => string;
  readonly close: () => Promise<void>;
}

interface DocumentOptions {
  readonly controllers?: readonly FleetNodeName[];
  readonly tokenName?: string;
}

function renderDocument(name: FleetNodeName, controllers: readonly FleetNodeName[], tokenUrl: string): string {
  const peers = controllers.filter((each) => each !== name).map((each) => formatTestNetworkIp(parseNodeNumber(each)));
  const ha = `ha: { enabled: true, virtualIP: ${TEST_CLUSTER_VIP}/24, authPass: s3gm3nt1, unicastPeers: [${peers.join(", ")}] }\n`;
  const node = JSON.stringify({ name, ...getContainerNodeFields(FLEET_ROLES[name]) });
  return [
    `role: ${FLEET_ROLES[name]}\ncluster: { name: fleet, endpoint: ${TEST_CLUSTER_VIP} }\nnode: ${node}\napi: { enabled: true }\n`,
    name === FLEET_WORKER ? "" : `${ha}${HANDOVER_BLOCKS}`,
    name === "n11" ? "" : `join: { tokenFrom: { url: "${tokenUrl}", waitFor: 1h } }\n`,
  ].join("");
}

export async function openHaFleet(): Promise<HaFleet> {
  const lab = await createContainerTestLab();
  const { operator } = lab;
  const authority = await createTestCa();
  const tokens = new Map<string, string>();
  const tokenServer = startTestHttpServer({
    tls: await authority.server(),
    respond: ({ url }) => {
      const token = tokens.get(new URL(url).pathname.slice(1));
      return token === undefined ? undefined : new Response(token);
    },
  });
  const charts = await startChartRepository();
  const nodes = new Map<string, ContainerNode>();
  return {
    lab,
    operator,
    chartsUrl: charts.url,
    node: (name) => {
      const node = nodes.get(name);
      if (node === undefined) throw new Error(`${name} was not started`);
      return node;
    },
    cctl: (...argv) => operator.cctl(argv, FIRST_BOOT_TIMEOUT_MS),
    must: (...argv) => operator.must(argv, FIRST_BOOT_TIMEOUT_MS),
    documentOf: (name, { controllers = FLEET_CONTROLLERS, tokenName = name } = {}) =>
      renderDocument(name, controllers, `${tokenServer.url}/${tokenName}`),
    enroll: async (name, number, document) => {
      const node = await lab.boot(name, number);
      nodes.set(name, node);
      // An installation with corium.config.ca= leaves these two files.
      for (const directory of ["/etc/corium", "/var/lib/corium/etc/corium"])
        await node.shell.must(`mkdir -p ${directory}; cat >${directory}/site-ca.pem <<'END'\n${authority.cert}END\n`);
      await installFakeCni(node);
      await lab.enroll(node, document);
      return node;
    },
    publishToken: async (tokenName, role) => {
      const tokenRole = role === "worker" ? "worker" : "controller";
      tokens.set(tokenName, await operator.must(["join-token", "n11", "--role", tokenRole, "--expiry", "1h"]));
    },
    writeFile: (name, text) => {
      writeFileSync(join(operator.directory, name), text);
      return name;
    },
    close: async () => {
      tokenServer.stop();
      charts.stop();
      await lab.close();
    },
  };
}

export const waitForFleetStatus = ({ operator }: HaFleet, name: FleetNodeName): Promise<NodeAnswer> =>
  eventually(`the status of ${name}`, () => operator.status(name));

export const waitForKubernetesApi = (controller: ContainerNode): Promise<string> =>
  eventually(`the API server of ${controller.name}`, () => controller.kubectl(["get", "--raw", "/readyz"]));

/**
 * Starts a controller and waits for its Kubernetes API. A controller is in service as soon as Corium runs, but k0s
 * responds only once it has rejoined etcd.
 */
export async function powerOnController({ operator }: HaFleet, controller: ContainerNode): Promise<void> {
  await controller.start();
  await operator.waitInService(controller.name, FIRST_BOOT_TIMEOUT_MS);
  await waitForKubernetesApi(controller);
}

/** Waits until one of `candidates` leads k0s, according to the first of them. */
export function waitForLeader(fleet: HaFleet, candidates = FLEET_CONTROLLERS): Promise<FleetNodeName> {
  const argv = ["get", "leases", "-n", "kube-node-lease", "-o", "json"];
  return eventually(`one of ${candidates.join(", ")} to lead`, async () => {
    const leader = parseK0sLeader(await fleet.node(candidates[0] ?? "n11").kubectl(argv));
    return candidates.find((name) => name === leader);
  });
}

/** Returns the peer URL of each etcd member, by name. */
export async function listEtcdMembers(controller: ContainerNode): Promise<unknown> {
  return (JSON.parse(await controller.shell.must("k0s etcd member-list")) as { readonly members: unknown }).members;
}

export const buildExpectedEtcdMembers = (names: readonly FleetNodeName[]): Readonly<Record<string, string>> =>
  Object.fromEntries(names.map((name) => [name, `https://${formatTestNetworkIp(parseNodeNumber(name))}:2380`]));

/**
 * This script prints only `corium` on a machine where k0s was never set up. It ignores the image bundle, which the
 * harness may have put there.
 */
export const LIST_K0S_SETUP_SCRIPT =
  "find /etc/k0s -mindepth 1 ! -name containerd.d ! -name corium-sync.toml; ls -A -I images /var/lib/k0s; hostname";
