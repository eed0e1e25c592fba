/** Test cases: two controllers and a worker form a cluster, and a third controller joins despite losing power. */
import { expect } from "bun:test";
import { choosePowerLossMoments } from "../../qemu/harness/power-loss-moments.ts";
import { ENCRYPTION_FILES } from "../../../k0s/secret-encryption/model.ts";
import { FIRST_BOOT_TIMEOUT_MS, TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import { eventually } from "../harness/eventually.ts";
import { formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import {
  FLEET_CONTROLLERS,
  buildExpectedEtcdMembers,
  type HaFleet,
  listEtcdMembers,
  type FleetNodeName,
  parseNodeNumber,
  FLEET_ROLES,
  waitForFleetStatus,
  waitForKubernetesApi,
  FLEET_WORKER,
} from "./fleet.ts";
import { whileClientConnects, whilePodsPing } from "./traffic.ts";

const FIRST_CONTROLLERS: readonly FleetNodeName[] = ["n11", "n12"];
const JOINERS: readonly FleetNodeName[] = ["n12", FLEET_WORKER];

/** Each of these commands succeeds once a first boot has come far enough. */
const MILESTONES = [
  "systemctl is-active corium-bootstrap | grep -q activ",
  "grep -qx n13 /etc/hostname",
  "test -e /etc/k0s/k0s.yaml",
  "test -e /etc/systemd/system/k0scontroller.service",
  "systemctl -q is-active k0scontroller",
  "test -e /var/lib/k0s/pki/ca.crt",
  "test -e /var/lib/k0s/etcd",
  "ss -Hltn sport = :2380 | grep -q .",
  "ss -Hltn sport = :6443 | grep -q .",
  "k0s kubectl get --raw /readyz",
];
/**
 * By default, power is cut once during Corium's provisioning and once during the k0s join. CORIUM_ALL_CUTS=1 cuts it at
 * every milestone, including one that leaves a stuck etcd member and takes minutes to recover from.
 */
const DEFAULT_CUTS = new Set([2, 7]);
const MAX_CUT_DELAY_MS = 200;

export async function expectJoinersWaitForTokens(fleet: HaFleet): Promise<void> {
  const enroll = (name: FleetNodeName) =>
    fleet.enroll(name, parseNodeNumber(name), fleet.documentOf(name, { controllers: FIRST_CONTROLLERS }));
  await Promise.all((["n11", ...JOINERS] as const).map(enroll));
  await fleet.operator.waitInService("n11", FIRST_BOOT_TIMEOUT_MS);
  for (const name of JOINERS)
    await eventually(`${name} to wait for its token`, async () => {
      const { phase, operation } = await waitForFleetStatus(fleet, name);
      expect(operation?.message).toMatch(/^waiting up to 1h for join\.tokenFrom: .*status 404/);
      return phase === "provisioning";
    });
}

export async function expectNodesJoinWithTokens(fleet: HaFleet): Promise<void> {
  for (const name of JOINERS) await fleet.publishToken(name, FLEET_ROLES[name]);
  for (const name of JOINERS) await fleet.operator.waitInService(name, FIRST_BOOT_TIMEOUT_MS);
  expect(await listEtcdMembers(fleet.node("n12"))).toEqual(buildExpectedEtcdMembers(FIRST_CONTROLLERS));
  // A real API server does not start without this file, which is derived from the key that k0s creates or fetches.
  const hashFile = (name: FleetNodeName) => fleet.node(name).shell.must(`sha256sum ${ENCRYPTION_FILES.plain}`);
  expect(await hashFile("n12")).toBe(await hashFile("n11"));
}

async function cutDuringJoin(node: ContainerNode, milestone: string, delayMs: number): Promise<void> {
  await node.shell.must(`until ${milestone}; do sleep 0.1; done`, FIRST_BOOT_TIMEOUT_MS);
  await Bun.sleep(delayMs);
  await node.cut();
  const progress = node.console.text().match(/^(phase|step): .*/gm);
  process.stdout.write(`power cut after '${milestone}', at ${progress?.at(-1)}\n`);
  await node.start();
}

/**
 * A power loss can leave an etcd member that never started. This runs `cctl remove-unfinished-member` whenever the status advises
 * it.
 */
async function whileFreeingStuckMembers(fleet: HaFleet, work: () => Promise<void>): Promise<void> {
  const working = work();
  const isDone = (): Promise<boolean> => Promise.race([working.then(() => true), Bun.sleep(20_000).then(() => false)]);
  while (!(await isDone()))
    if (JSON.stringify((await waitForFleetStatus(fleet, "n11")).health).includes("remove-unfinished-member"))
      process.stdout.write(await fleet.must("remove-unfinished-member", "n11", "--yes"));
}

export async function expectThirdControllerJoins(fleet: HaFleet): Promise<void> {
  const cuts = choosePowerLossMoments().filter(
    ({ number }) => process.env["CORIUM_ALL_CUTS"] === "1" || DEFAULT_CUTS.has(number),
  );
  const join = async (): Promise<void> => {
    await fleet.publishToken("n13", FLEET_ROLES.n13);
    const third = await fleet.enroll("n13", 13, fleet.documentOf("n13"));
    for (const { number, chance } of cuts)
      await cutDuringJoin(third, MILESTONES[number] ?? "", chance * MAX_CUT_DELAY_MS);
    await fleet.operator.waitInService("n13", FIRST_BOOT_TIMEOUT_MS);
    await waitForKubernetesApi(third);
  };
  await whilePodsPing(fleet, "a third controller", async () => {
    await whileClientConnects(fleet, "a new peer", () =>
      fleet.must("cluster", "vrrp-peers", ...FIRST_CONTROLLERS, "--add", formatTestNetworkIp(13), "--yes"),
    );
    await whileClientConnects(fleet, "the join", () => whileFreeingStuckMembers(fleet, join));
  });
  for (const name of FLEET_CONTROLLERS)
    expect(await listEtcdMembers(fleet.node(name))).toEqual(buildExpectedEtcdMembers(FLEET_CONTROLLERS));
}

/** Returns k0s.yaml without the node's own addresses, its VRRP interface and its VRRP peers. */
async function readClusterWideConfig({ shell, address, mac }: ContainerNode): Promise<string> {
  const peerLines = new Set(FLEET_CONTROLLERS.map((name) => `- "${formatTestNetworkIp(parseNodeNumber(name))}"`));
  return (await shell.must("cat /etc/k0s/k0s.yaml"))
    .split("\n")
    .filter((line) => !/^ +(address|peerAddress|unicastSourceIP): /.test(line) || !line.includes(address))
    .filter((line) => line.trim() !== `interface: "${mac}"`)
    .filter((line) => !peerLines.has(line.trim()))
    .join("\n");
}

export async function expectControllersShareConfig(fleet: HaFleet): Promise<void> {
  const configs = await Promise.all(FLEET_CONTROLLERS.map((name) => readClusterWideConfig(fleet.node(name))));
  expect(new Set(configs).size).toBe(1);
  expect(configs[0]).toContain(`- "${TEST_CLUSTER_VIP}"`);
}

export async function expectEveryNodeHealthy(fleet: HaFleet): Promise<void> {
  for (const name of [...FLEET_CONTROLLERS, FLEET_WORKER]) {
    const status = await eventually(`${name} to be healthy`, async () => {
      const found = await waitForFleetStatus(fleet, name);
      if (found.health.verdict !== "healthy") throw new Error(JSON.stringify(found.health));
      return found.kubernetes?.nodeStarting !== true && found;
    });
    const cluster = { cluster: "fleet", endpoint: TEST_CLUSTER_VIP };
    expect(status).toMatchObject({
      phase: "in-service",
      role: FLEET_ROLES[name],
      ...cluster,
      config: { state: "in-sync" },
    });
  }
  // n13 has no kubelet, so it is not a Node.
  const nodes = await fleet.node("n12").kubectl(["get", "nodes", "-o", "name"]);
  expect(nodes.trim().split("\n").toSorted()).toEqual(["node/n11", "node/n12", "node/n14"]);
}
