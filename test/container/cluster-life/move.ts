/** The cases for `--move`. They need the controllers c1, c2 and c3 with a virtual IP, and the worker w1. */
import { expect } from "bun:test";
import { DNS_SERVER } from "../../../sandbox/container/dhcp.ts";
import { CONTAINER_LAB_GATEWAY_ADDRESS, formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import { expectApplyChangesNothing, expectNothingPending, expectOneCluster } from "../cluster-file/checks.ts";
import type { LifeSite } from "./site.ts";

const readBootId = (site: LifeSite, name: string): Promise<string> =>
  site.node(name).shell.must("cat /proc/sys/kernel/random/boot_id");

function giveStaticAddress(site: LifeSite, name: string, number: number): void {
  const { document } = site.file.machines.find((machine) => machine.name === name) ?? {};
  const addresses = [`${formatTestNetworkIp(number)}/24`];
  const links = [{ match: "host0", addresses, gateway: CONTAINER_LAB_GATEWAY_ADDRESS }];
  site.edit(name, { number, document: { ...document, links, dns: { servers: [DNS_SERVER] } } });
  site.node(name).setAddress(number);
}

/** Expects a working cluster in which no firewall, VRRP peer or etcd member has the old address. */
async function expectMoved(site: LifeSite, name: string, oldAddress: string): Promise<void> {
  await expectOneCluster(site, site.file.machines);
  await expectNothingPending(site, site.file.machines);
  for (const machine of site.file.machines) {
    const settings = await site.node(machine.name).shell.must("cat /etc/corium/config.yaml /etc/k0s/*.yaml; true");
    const addresses = settings.match(/\d+(?:\.\d+){3}/g);
    expect(addresses).toContain(site.node(name).address);
    expect(addresses).not.toContain(oldAddress);
  }
}

export async function expectStoppedControllerMoves(site: LifeSite): Promise<void> {
  const node = site.node("c3");
  const oldAddress = node.address;
  await node.powerOff();
  node.setAddress(14);
  await node.start();
  site.edit("c3", { number: 14 });
  const refusal = await site.expectRefusal();
  const { operator } = site.lab;
  // A refused plan does not change the local node list, so the name still leads to the old address.
  expect((await operator.cctl(["status", "c3"])).stderr).toContain("cctl trust NEW-ADDRESS");
  await operator.must(["trust", node.address]);
  for (const argv of [
    ["status", "c3"],
    ["reset", "c3", "--dry-run"],
  ]) {
    const { stdout, stderr } = await operator.cctl(argv);
    expect(`${stdout}${stderr}`.replaceAll(/\s+/g, " ")).toContain("cluster apply -f FILE --move NAME");
  }
  await site.followHint(refusal);
  await expectMoved(site, "c3", oldAddress);
}

export async function expectRunningControllerMoves(site: LifeSite): Promise<void> {
  const oldAddress = site.node("c3").address;
  giveStaticAddress(site, "c3", 15);
  await site.followHint(await site.expectRefusal());
  await expectMoved(site, "c3", oldAddress);
  await expectApplyChangesNothing(site, ["--move", "c3"]);
}

export async function expectWorkerMovesAndReboots(site: LifeSite): Promise<void> {
  const [oldAddress, bootId] = [site.node("w1").address, await readBootId(site, "w1")];
  giveStaticAddress(site, "w1", 25);
  await site.apply("--move", "w1");
  expect(await readBootId(site, "w1")).not.toBe(bootId);
  await expectMoved(site, "w1", oldAddress);
}
