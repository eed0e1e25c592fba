/** Test cases for a cluster file with a `firewall` block. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { findReachable, listTargets } from "../../firewall/probe.ts";
import { runIpCommands } from "../../netboot/lan.ts";
import {
  expectApplyChangesNothing,
  expectNothingPending,
  expectOneCluster,
  openKubeconfig,
} from "../cluster-file/checks.ts";
import { runCctlOrThrow } from "../cluster-file/run.ts";
import { CLUSTER_APPLY, CLUSTER_FILE, type Site, SITE_CONTROLLERS, SITE_WORKERS } from "../cluster-file/site.ts";
import { eventually } from "../harness/eventually.ts";
import { fetchWebServerPage, renderWebServerManifest, WORKLOAD_IMAGE } from "../harness/workload.ts";
import type { Outsider } from "./outsider.ts";

export interface FirewallSite extends Site {
  readonly outsider: Outsider;
}

/** cctl runs at 10.0.2.1, and forwarded ports connect from 10.0.2.2. */
const OPERATORS = "10.0.2.0/30";
const ALLOWED_PORT = 8443;
const BLOCKS = { all: { firewall: { operators: [OPERATORS], allow: [{ port: ALLOWED_PORT }] } } };
const MACHINES = [...SITE_CONTROLLERS, ...SITE_WORKERS.slice(0, 1)];
const LOADED = { enabled: true, state: "loaded" } as const;

/** The simulator does not listen on all of these, but a closed port that is not filtered responds with a reset. */
const KNOWN_PORTS = [22, 179, 2379, 2380, 6443, 6444, 7443, 8080, 8132, 8133, ALLOWED_PORT, 9443, 10249, 10250, 10256];

async function expectRulesLoaded({ lab, nodes }: Site): Promise<void> {
  for (const name of nodes.keys()) expect([name, (await lab.operator.status(name))?.firewall]).toEqual([name, LOADED]);
}

export async function expectClusterForms(site: Site): Promise<void> {
  await site.bootAndClaim(SITE_CONTROLLERS);
  site.writeFile(SITE_CONTROLLERS, BLOCKS);
  await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--yes"]);
  await expectOneCluster(site, SITE_CONTROLLERS);
  await expectRulesLoaded(site);
}

export async function expectAddedWorkerJoins(site: Site): Promise<void> {
  await site.bootAndClaim(MACHINES.slice(-1));
  const worker = ["nsenter", `--net=/proc/${site.node("w1").initPid()}/ns/net`];
  const api = listTargets("tcp", TEST_CLUSTER_VIP, [6443]);
  expect(await findReachable(worker, api)).toEqual([]);
  site.writeFile(MACHINES, BLOCKS);
  await runCctlOrThrow(site.lab.operator, [...CLUSTER_APPLY, "--yes"]);
  expect(await findReachable(worker, api)).toEqual(api);
  await expectOneCluster(site, MACHINES);
  await expectNothingPending(site, MACHINES);
  await expectRulesLoaded(site);
  await expectApplyChangesNothing(site);
}

async function listListeningPorts({ shell }: ContainerNode): Promise<readonly number[]> {
  return ((await shell.must("ss -ltnH")).match(/(?<=:)\d+(?= )/g) ?? []).map(Number);
}

export async function expectOnlyListedPorts({ lab, nodes, outsider }: FirewallSite): Promise<void> {
  const listening = (await Promise.all([...nodes.values()].map(listListeningPorts))).flat();
  expect(listening).toContain(7443);
  const ports = [...new Set([...KNOWN_PORTS, ...listening])].toSorted((a, b) => a - b);
  const addresses = [TEST_CLUSTER_VIP, ...[...nodes.values()].map(({ address }) => address)];
  const targets = addresses.flatMap((address) => listTargets("tcp", address, ports));
  const operatorPorts = (address: string): readonly number[] =>
    address === nodes.get("w1")?.address ? [22, 7443, ALLOWED_PORT] : [22, 6443, 6444, 7443, ALLOWED_PORT];
  expect(await Promise.all([outsider.enter, lab.network.enter].map((from) => findReachable(from, targets)))).toEqual([
    addresses.flatMap((address) => listTargets("tcp", address, [ALLOWED_PORT])),
    addresses.flatMap((address) => listTargets("tcp", address, operatorPorts(address))),
  ]);
}

export async function expectPodsWork(site: Site): Promise<void> {
  const c1 = site.node("c1");
  await c1.kubectl(["apply", "-f", "-"], renderWebServerManifest("near", "c1"));
  await c1.kubectl(["apply", "-f", "-"], renderWebServerManifest("far", "w1"));
  expect(await fetchWebServerPage(c1, "far", "near")).toContain("far");
  expect(await fetchWebServerPage(c1, "near", "far")).toContain("near");
  const overrides = JSON.stringify({ spec: { nodeName: "w1" } });
  await c1.kubectl([
    "run",
    "hello",
    `--image=${WORKLOAD_IMAGE}`,
    "--restart=Never",
    `--overrides=${overrides}`,
    "--",
    "echo",
    "ahoy",
  ]);
  for (const { name } of SITE_CONTROLLERS)
    await eventually(`the log through ${name}`, async () =>
      (await site.node(name).kubectl(["logs", "hello"])).includes("ahoy"),
    );
}

export async function expectOnlyNodePort({ node, outsider }: FirewallSite): Promise<void> {
  const [c1, w1] = [node("c1"), node("w1")];
  const service = { spec: { type: "NodePort", ports: [{ port: 80, nodePort: 30080 }] } };
  await c1.kubectl(["patch", "service", "far", "--patch", JSON.stringify(service)]);
  const nodePorts = [c1, w1].map(({ address }) => `tcp ${address} 30080`);
  await eventually("the NodePort", async () => (await findReachable(outsider.enter, nodePorts)).length === 2);
  const pod = (await c1.kubectl(["get", "pods", "-l", "app=far", "-o", "jsonpath={.items[0].status.podIP}"])).trim();
  await runIpCommands(
    outsider.enter,
    [pod, "10.96.0.1"].map((address) => `route add ${address} via ${w1.address}`),
  );
  expect(await findReachable(outsider.enter, [`tcp ${pod} 80`, "tcp 10.96.0.1 443"])).toEqual([]);
}

export async function expectDriftReported({ lab: { operator }, node, outsider }: FirewallSite): Promise<void> {
  const { shell, address } = node("w1");
  const kubelet = listTargets("tcp", address, [10250]);
  await shell.must("nft delete table inet corium");
  expect(await findReachable(outsider.enter, kubelet)).toEqual(kubelet);
  const status = await eventually("the status to notice", async () => {
    const now = await operator.status("w1");
    return now?.firewall?.state === "not-loaded" && now;
  });
  expect(status).toMatchObject({ config: { state: "drifted" }, health: { verdict: "degraded" } });
  await operator.must(["restart", "w1", "corium-firewall", "--yes"]);
  expect(await findReachable(outsider.enter, kubelet)).toEqual([]);
  expect(await operator.status("w1")).toMatchObject({ firewall: LOADED, config: { state: "in-sync" } });
}

export async function expectLockOutRecovered({ lab, node }: Site): Promise<void> {
  const { operator, network } = lab;
  const w1 = node("w1");
  await operator.must(["cluster", "render", "-f", CLUSTER_FILE, "--out", "documents"]);
  const file = join(operator.directory, "documents/w1.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace(OPERATORS, "203.0.113.7"));
  await runCctlOrThrow(operator, ["apply", "w1", "--file", file, "--confirm-within", "10m", "--yes"]);
  const ports = listTargets("tcp", w1.address, [22, 7443]);
  expect(await findReachable(network.enter, ports)).toEqual([]);
  // A container's console takes no input, so the test sends the request that the key `f` sends.
  const unix = `/proc/${w1.initPid()}/root/run/corium/api.sock`;
  expect((await fetch("http://localhost/v1/firewall/open-api-port", { method: "POST", unix })).status).toBe(200);
  expect(await findReachable(network.enter, ports)).toEqual(ports.slice(1));
  expect((await operator.status("w1"))?.firewall).toEqual({ ...LOADED, isApiOpen: true });
  await operator.must(["cancel", "w1", "--yes"]);
  expect(await findReachable(network.enter, ports)).toEqual(ports);
  expect((await operator.status("w1"))?.firewall).toEqual(LOADED);
}

async function findVipHolders(controllers: readonly ContainerNode[]): Promise<readonly ContainerNode[]> {
  const addresses = await Promise.all(controllers.map(({ shell }) => shell.must("ip -o address show dev host0")));
  return controllers.filter((_, at) => addresses[at]?.includes(` ${TEST_CLUSTER_VIP}/`));
}

export async function expectFailover(site: FirewallSite): Promise<void> {
  const controllers = SITE_CONTROLLERS.map(({ name }) => site.node(name));
  const [holder, ...others] = await findVipHolders(controllers);
  if (holder === undefined) throw new Error("no controller holds the virtual IP");
  expect(others).toEqual([]);
  await holder.cut();
  const survivors = controllers.filter((each) => each !== holder);
  await eventually(
    "one other controller to hold the virtual IP",
    async () => (await findVipHolders(survivors)).length === 1,
  );
  const get = openKubeconfig(site);
  await eventually("the API at the virtual IP", async () => (await get("/api/v1/nodes/w1")).ok);
  await holder.start();
  await expectOneCluster(site, MACHINES);
  await expectRulesLoaded(site);
  const readTime = async (unit: string, property: string): Promise<number> =>
    Number(await holder.shell.must(`systemctl show --value --property=${property}TimestampMonotonic ${unit}`));
  const loaded = await readTime("corium-firewall", "ActiveEnter");
  expect(loaded).toBeGreaterThan(0);
  expect(await readTime("systemd-networkd", "InactiveExit")).toBeGreaterThanOrEqual(loaded);
  expect(await findReachable(site.outsider.enter, listTargets("tcp", holder.address, [6443, 7443]))).toEqual([]);
}
