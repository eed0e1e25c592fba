/** Test cases in which three controllers and a worker on DHCP get a router with another subnet. */
import { expect } from "bun:test";
import { join } from "node:path";
import { parseNodeReadiness } from "../../../k0s/membership/parse.ts";
import type { LeaseRecord } from "../../../provision/kept-address/model.ts";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { readFileOrEmpty, runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { LAB_SEGMENTS, NEW_ROUTER_SEGMENT } from "../../../sandbox/container/traits.ts";
import { expectApplyChangesNothing, expectNothingPending, expectOneCluster } from "../cluster-file/checks.ts";
import { startCctl, waitDuring } from "../cluster-file/run.ts";
import { CLUSTER_APPLY, KUBECONFIG_FILE, SITE_CONTROLLERS, SITE_WORKERS } from "../cluster-file/site.ts";
import type { LifeSite } from "../cluster-life/site.ts";
import { eventually } from "../harness/eventually.ts";
import { addApplication, expectApplicationSurvives } from "./application.ts";
import { expectFirewallsLoaded, readGeneratedBlocks } from "./generated-settings.ts";
import {
  cutAllPower,
  expectCertificatesWithout,
  expectSubnetForgotten,
  listAddresses,
  listProblems,
  onEachNode,
  swapRouterInService,
  waitForStatus,
  waitUntilHealthy,
} from "./site.ts";

const [OLD_PREFIX, NEW_PREFIX] = [LAB_SEGMENTS.site.prefix, NEW_ROUTER_SEGMENT.prefix];
const MOVE = ["--move", "all"];

export async function expectClusterForms(site: LifeSite): Promise<void> {
  site.file.machines = [...SITE_CONTROLLERS, ...SITE_WORKERS.slice(0, 1)];
  site.file.blocks = await readGeneratedBlocks(site);
  // The worker has no fixed address, so the firewall is not on by default.
  site.file.blocks.all = { ...site.file.blocks.all, firewall: {} };
  addApplication(site);
  await site.bootAndClaim(site.file.machines);
  site.edit("w1", { mac: site.node("w1").mac });
  await site.apply();
  await onEachNode(site, waitUntilMembersRecorded);
  await expectFirewallsLoaded(site);
}

/** A node records the members on its link shortly after they have joined. A worker knows only controllers. */
function waitUntilMembersRecorded({ name, directory }: ContainerNode): Promise<boolean> {
  return eventually(`${name} to record the other members`, async () => {
    const { members } = (await Bun.file(join(directory, "state/state/lease.json")).json()) as LeaseRecord;
    return members.length >= (name === "w1" ? 1 : SITE_CONTROLLERS.length);
  });
}

async function expectClusterWorks(site: LifeSite): Promise<void> {
  await expectOneCluster(site, site.file.machines);
  await waitUntilHealthy(site);
}

export async function expectLoneControllerHeld(site: LifeSite): Promise<void> {
  const node = site.node("c3");
  async function bootIn(segment: "site" | "second"): Promise<void> {
    await node.cut();
    node.plugInto(segment);
    await node.start();
  }
  await bootIn("second");
  await waitForStatus(site, node, (status) => {
    expect(listProblems(status).join("\n")).toContain("has lost its IP address");
    expect(status).not.toHaveProperty("keptAddress");
  });
  expect(await listAddresses(node)).toEqual([node.address]);
  expect((await node.shell.run("systemctl is-active k0scontroller")).stdout.trim()).not.toBe("active");
  await bootIn("site");
  await expectClusterWorks(site);
}

async function expectKeptAddress(site: LifeSite, node: ContainerNode): Promise<void> {
  const address = node.address.replace(NEW_PREFIX, OLD_PREFIX);
  await waitForStatus(site, node, (status) => {
    expect(listProblems(status)).toEqual([expect.stringContaining(node.address)]);
    expect(status).toMatchObject({ keptAddress: { address, lease: node.address }, health: { verdict: "degraded" } });
  });
  await waitUntilReady(site, node);
}

async function waitUntilReady(site: LifeSite, node: ContainerNode): Promise<void> {
  const bootId = await node.shell.must("cat /proc/sys/kernel/random/boot_id");
  await eventually(`${node.name} to be Ready`, async () => {
    const text = await site.node("c1").kubectl(["get", "node", node.name, "-o", "json"]);
    return parseNodeReadiness(200, text, bootId).isReady;
  });
}

/** Expects a working cluster, in which each node reports the changed network and nothing else. */
async function expectOldAddressesKept(site: LifeSite): Promise<void> {
  await onEachNode(site, (node) => expectKeptAddress(site, node));
  await eventually("exactly one controller to hold the old virtual IP", async () => {
    const addresses = await Promise.all([...site.nodes.values()].map(listAddresses));
    return addresses.flat().filter((address) => address === TEST_CLUSTER_VIP).length === 1;
  });
}

export async function expectOldRouterReturns(site: LifeSite): Promise<void> {
  const { network } = site.lab;
  await expectApplicationSurvives(site, async () => {
    await swapRouterInService(site, network.replaceRouter);
    await expectOldAddressesKept(site);
  });
  await expectApplicationSurvives(site, async () => {
    await swapRouterInService(site, network.restoreRouter);
    await expectClusterWorks(site);
  });
  await expectSubnetForgotten(site, NEW_PREFIX);
  await expectApplyChangesNothing(site);
}

export const expectClusterRunsBehindNewRouter = (site: LifeSite): Promise<void> =>
  expectApplicationSurvives(site, async () => {
    await cutAllPower(site, site.lab.network.replaceRouter);
    await expectOldAddressesKept(site);
  });

function countMovingControllers(site: LifeSite): number {
  const readConfig = (name: string): string =>
    readFileOrEmpty(`/proc/${site.node(name).initPid()}/root/etc/k0s/k0s.yaml`);
  const isMoving = (name: string): boolean => readConfig(name).includes(`peerAddress: "${site.node(name).address}"`);
  return SITE_CONTROLLERS.filter(({ name }) => isMoving(name)).length;
}

/** `kubectl exec` also needs the API server's way back to the kubelet. */
async function expectKubectlWorks({ lab }: LifeSite): Promise<void> {
  if (lab.k0s.program === undefined) return;
  const { directory } = lab.operator;
  const kubectl = [lab.k0s.program, "kubectl", "--kubeconfig", join(directory, KUBECONFIG_FILE)];
  const argv = [...lab.network.enter, "env", "-i", `HOME=${directory}`, ...kubectl];
  await eventually("kubectl exec", () => runProgramOrThrow([...argv, "exec", "deployment/orders", "--", "hostname"]));
}

async function expectClusterMoved(site: LifeSite): Promise<void> {
  await expectClusterWorks(site);
  await expectNothingPending(site, site.file.machines);
  await expectFirewallsLoaded(site);
  await expectKubectlWorks(site);
  await expectSubnetForgotten(site, OLD_PREFIX);
}

export async function expectClusterMoves(site: LifeSite): Promise<void> {
  await expectApplicationSurvives(site, async () => {
    site.writeFile(site.file.machines, site.file.blocks);
    const run = startCctl(site.lab.operator, [...CLUSTER_APPLY, "--yes", ...MOVE]);
    // One controller has moved by then, one is on its way, and one has not started.
    await waitDuring(run, "the second controller to move", () => countMovingControllers(site) >= 2 || undefined);
    run.process.kill("SIGKILL");
    await cutAllPower(site);
    // The simulated worker has no load balancer, and the old virtual IP may have no holder now.
    for (const { name } of SITE_CONTROLLERS) await waitUntilReady(site, site.node(name));
    await waitForStatus(site, site.node("w1"), () => undefined);
    await site.apply(...MOVE);
    await expectClusterMoved(site);
  });
  await expectApplyChangesNothing(site, MOVE);
}

export const expectMoveSurvivesPowerLoss = (site: LifeSite): Promise<void> =>
  expectApplicationSurvives(site, async () => {
    await cutAllPower(site);
    await expectClusterMoved(site);
    await expectCertificatesWithout(site, OLD_PREFIX);
  });
