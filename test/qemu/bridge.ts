/** A test case for a bridge over a VLAN and a bond, which the kernels of some build hosts lack. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import type { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { Vm } from "../../sandbox/qemu/vm.ts";

const SLOW_MS = 300_000;
const [MEMBER, FAR] = ["52:54:00:4c:01:01", "52:54:00:4c:01:02"] as const;
const BRIDGE_MAC = "02:00:00:4c:01:03";
const DIAGNOSTICS =
  "ip -d address; nft list ruleset; journalctl -b -n 60 --no-pager -u corium-apid -u systemd-networkd";

/** Two extra network interfaces share a hub. One moves into a namespace that acts as the site's network. */
export const BRIDGE_MACHINE = { extraNicMacs: [MEMBER, FAR] };

interface NodeInService {
  readonly vm: Vm;
  readonly operator: Awaited<ReturnType<typeof createTestCctlUser>>;
  readonly name: string;
  readonly document: Record<string, unknown>;
}

const SETTINGS = {
  links: [
    { name: "bond0", bond: { members: [MEMBER] }, macAddress: MEMBER },
    { name: "bond0.7", vlan: { link: "bond0", id: 7 } },
    { name: "br0", bridge: { members: ["bond0.7"] }, macAddress: BRIDGE_MAC, addresses: ["198.51.100.2/24"] },
  ],
  firewall: { operators: ["10.0.2.0/24"] },
};

const nameOf = (mac: string): string => `$(grep -l ${mac} /sys/class/net/e*/address | cut -d/ -f5)`;

/** Adds a bridge and a firewall in one apply, sends packets to and through the bridge, and rolls the apply back. */
export async function checkBridgeAndRollback({ vm, operator, name, document }: NodeInService): Promise<void> {
  const run = (script: string): Promise<string> =>
    vm.shell.must(`{ ${script}; } || { ${DIAGNOSTICS}; false; }`, SLOW_MS);
  const pingFromSite = (address: string): Promise<string> => run(`ip netns exec far ping -c1 -w60 ${address}`);
  await run(`far=${nameOf(FAR)} && ip netns add far && ip link set $far netns far && ip -n far link set $far up &&
    ip -n far link add link $far name tagged up type vlan id 7 && ip -n far address add 198.51.100.1/24 dev tagged &&
    ip -n far route add default via 198.51.100.2`);
  const file = join(operator.directory, "bridge.yaml");
  writeFileSync(file, stringify({ ...document, ...SETTINGS }));
  await operator.must(["apply", name, "--file", file, "--yes", "--confirm-within", "1h"], SLOW_MS);
  try {
    const macs = await run(
      "cat /sys/class/net/bond0/address /sys/class/net/bond0.7/address /sys/class/net/br0/address",
    );
    expect(macs.split(/\s+/)).toEqual([MEMBER, MEMBER, BRIDGE_MAC]);
    await pingFromSite("198.51.100.2");

    await run(`grep -x 1 /proc/sys/net/bridge/bridge-nf-call-iptables && ip netns add guest &&
      ip link add veth-guest up master br0 type veth peer eth0 netns guest &&
      ip -n guest address add 198.51.100.3/24 dev eth0 && ip -n guest link set eth0 up`);
    await pingFromSite("198.51.100.3");

    // Of these two addresses, the firewall hides only the one in the pod range from the site.
    await run("ip address add 203.0.113.1/32 dev br0 && ip address add 10.244.200.1/32 dev br0");
    await pingFromSite("203.0.113.1");
    await run("! ip netns exec far ping -c1 -W2 10.244.200.1");
  } finally {
    await operator.must(["cancel", name, "--yes"], SLOW_MS);
  }
  await run("! ip link show br0 && ! ip link show bond0.7 && ! ip link show bond0");
  await run(`ip link show dev ${nameOf(MEMBER)} | grep LOWER_UP && ip netns delete guest && ip netns delete far`);
}
