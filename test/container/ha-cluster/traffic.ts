/** Generates network traffic while a test case changes the cluster. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import {
  type PacketLossCount,
  formatPacketLoss,
  renderFakePodScript,
  expectNoPingLoss,
} from "../../qemu/harness/pings.ts";
import { until } from "../../../sandbox/until.ts";
import { TEST_CLUSTER_VIP } from "../../../sandbox/container/cluster.ts";
import { startBackgroundProcess } from "../../../sandbox/container/process.ts";
import type { HaFleet } from "./fleet.ts";

const BASELINE_CONNECTIONS = 10;

/** Pings from a network namespace on n11 to one on n12, and fails if a packet is lost. */
export async function whilePodsPing(fleet: HaFleet, what: string, work: () => Promise<unknown>): Promise<void> {
  const [from, to] = [fleet.node("n11"), fleet.node("n12")];
  await from.shell.must(`${renderFakePodScript(11)}; ip route add 10.244.12.0/24 via ${to.address}`);
  await to.shell.must(`${renderFakePodScript(12)}; ip route add 10.244.11.0/24 via ${from.address}`);
  try {
    await expectNoPingLoss(`${what}, pings between two pods`, from.shell, "10.244.12.2", work);
  } finally {
    for (const { shell } of [from, to])
      await shell.must("ip link delete veth-pod; ip netns delete pod; ip route flush root 10.244/16");
  }
}

/** Connects to the API at the virtual IP. Restarts of k0s may cost some connections; before and after, none may be lost. */
export async function whileClientConnects(fleet: HaFleet, what: string, work: () => Promise<unknown>): Promise<void> {
  const log = join(fleet.operator.directory, `client-${crypto.randomUUID()}.log`);
  const argv = [process.execPath, join(import.meta.dir, "client.main.ts"), TEST_CLUSTER_VIP, "6443"];
  const client = startBackgroundProcess([...fleet.lab.network.enter, ...argv], log, false);
  const results = (): string => readFileSync(log, "utf8");
  const firstAcceptedFrom = (start: number): Promise<number> =>
    until(
      "a connection to the virtual IP",
      async () => results().includes("+", start) && results().indexOf("+", start),
    );
  const count = (start: number, end: number): PacketLossCount => ({
    sent: end - start,
    lost: results().slice(start, end).replaceAll("+", "").length,
  });
  try {
    const began = await firstAcceptedFrom(BASELINE_CONNECTIONS);
    await work();
    // Up to five connections were opened during the work and have no result yet.
    const ended = await firstAcceptedFrom(results().length + 5);
    const last = await firstAcceptedFrom(ended + BASELINE_CONNECTIONS);
    const counts = { before: count(0, began), during: count(began, ended), after: count(ended, last) };
    process.stdout.write(`${what}, connections to the virtual IP: ${formatPacketLoss(counts)}\n`);
    expect(counts).toMatchObject({ before: { lost: 0 }, after: { lost: 0 } });
    expect(counts.during.lost).toBeLessThan(counts.during.sent);
  } finally {
    client.kill();
  }
}
