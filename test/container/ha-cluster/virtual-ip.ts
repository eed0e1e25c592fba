/**
 * Test cases: one controller holds the virtual IP, which moves when that controller fails and stays usable while the
 * VRRP password changes.
 */
import { expect } from "bun:test";
import { until } from "../../../sandbox/until.ts";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import { eventually } from "../harness/eventually.ts";
import { BRIDGE_NAME } from "../../../sandbox/container/network.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { runProgramOrThrow, runOnSandboxHost } from "../../../sandbox/container/process.ts";
import {
  FLEET_CONTROLLERS,
  type HaFleet,
  powerOnController,
  waitForFleetStatus,
  waitForKubernetesApi,
} from "./fleet.ts";
import { whileClientConnects, whilePodsPing } from "./traffic.ts";

/** A backup takes over after 3.2 s without an advertisement, so a holder that lasts this long is not about to change. */
const STABLE_SECONDS = 4;
const VRRP_MULTICAST_GROUP = "224.0.0.18";

/** Returns the MAC addresses that answer ARP for the virtual IP within a second. */
async function probeHolders({ lab }: HaFleet): Promise<string> {
  const { stdout } = await runOnSandboxHost([
    ...lab.network.enter,
    "arping",
    "-b",
    "-w",
    "1",
    "-I",
    BRIDGE_NAME,
    TEST_CLUSTER_VIP,
  ]);
  return [...new Set(stdout.toLowerCase().match(/(?<=\[)[\da-f:]{17}(?=])/g))].join(" ");
}

/** Waits until the same single controller answers for the virtual IP for several seconds in a row. */
export async function waitForStableVipHolder(fleet: HaFleet): Promise<ContainerNode> {
  const probes: string[] = [];
  const findHolder = async (): Promise<ContainerNode | undefined> => {
    probes.push(await probeHolders(fleet));
    const recent = probes.slice(-STABLE_SECONDS);
    const isHolder = ({ mac }: ContainerNode): boolean => recent.every((probe) => probe === mac);
    return recent.length === STABLE_SECONDS ? FLEET_CONTROLLERS.map(fleet.node).find(isHolder) : undefined;
  };
  return await until("one stable holder of the virtual IP", findHolder, { limitMs: 30_000, everyMs: 0 }).catch(
    (error: unknown) => {
      throw new Error(`${String(error)}; ARP replies in each second: ${JSON.stringify(probes)}`);
    },
  );
}

export async function expectSingleVipHolder(fleet: HaFleet): Promise<void> {
  const holder = await waitForStableVipHolder(fleet);
  for (const name of FLEET_CONTROLLERS) {
    const { shell } = fleet.node(name);
    const isHolder = name === holder.name;
    expect([name, (await shell.must("ip -4 address")).includes(` ${TEST_CLUSTER_VIP}/`)]).toEqual([name, isHolder]);
    await eventually(`${name} to report holder: ${isHolder}`, async () => {
      return (await waitForFleetStatus(fleet, name)).ha?.holder === isHolder;
    });
    // The backups receive the holder's advertisements without joining VRRP's multicast group, which proves that they
    // are unicast.
    expect(await shell.must("ip -4 maddress")).not.toContain(VRRP_MULTICAST_GROUP);
  }
}

async function failOver(
  fleet: HaFleet,
  fail: (holder: ContainerNode) => Promise<void>,
  recover: (holder: ContainerNode) => Promise<void>,
): Promise<ContainerNode> {
  const holder = await waitForStableVipHolder(fleet);
  await fail(holder);
  try {
    const failedMs = performance.now();
    await runProgramOrThrow([
      ...fleet.lab.network.enter,
      "arping",
      "-b",
      "-f",
      "-w",
      "30",
      "-I",
      BRIDGE_NAME,
      TEST_CLUSTER_VIP,
    ]);
    process.stdout.write(`failover from ${holder.name}: ${Math.round((performance.now() - failedMs) / 1000)} s\n`);
    expect((await waitForStableVipHolder(fleet)).name).not.toBe(holder.name);
  } finally {
    await recover(holder);
  }
  return await waitForStableVipHolder(fleet);
}

export async function expectVipSurvivesLinkLoss(fleet: HaFleet): Promise<void> {
  const rounds = Number(process.env["CORIUM_FAILOVERS"] ?? 2);
  expect(rounds).toBeGreaterThan(0);
  for (let round = 0; round < rounds; round += 1)
    await failOver(
      fleet,
      (holder) => holder.setLink(false),
      (holder) => holder.setLink(true),
    );
  for (const name of FLEET_CONTROLLERS) await waitForKubernetesApi(fleet.node(name));
}

export async function expectVipSurvivesPowerLoss(fleet: HaFleet): Promise<void> {
  await failOver(
    fleet,
    (holder) => holder.cut(),
    (holder) => powerOnController(fleet, holder),
  );
}

export async function expectVrrpPasswordRotates(fleet: HaFleet): Promise<void> {
  const password = "r0tated!";
  const file = fleet.writeFile("vrrp.txt", `${password}\n`);
  const rotate = async (): Promise<void> => {
    expect(await fleet.must("cluster", "vrrp-password", ...FLEET_CONTROLLERS, "--file", file, "--yes")).not.toContain(
      password,
    );
  };
  await whilePodsPing(fleet, "a new password", () => whileClientConnects(fleet, "a new password", rotate));
  for (const name of FLEET_CONTROLLERS)
    expect(await fleet.node(name).shell.must("grep auth_pass /run/k0s/keepalived.conf")).toContain(password);
  await expectSingleVipHolder(fleet);
}
