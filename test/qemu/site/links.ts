/**
 * Test cases for `links`, `dns` and `time` with the kernel's bonds and VLANs. Three extra network interfaces share a
 * hub: two belong to the node, and the third is moved into a network namespace that acts as the site's network.
 */
import { expect } from "bun:test";
import { parse, stringify } from "yaml";
import { markClockSynchronized } from "../harness/inside.ts";
import type { SingleVmNode } from "../harness/one-node.ts";

const SLOW_MS = 300_000;
const NIC_MACS = ["52:54:00:4c:00:01", "52:54:00:4c:00:02", "52:54:00:4c:00:03"] as const;
const [FIRST, SECOND, FAR] = NIC_MACS;
/** The interface through which the test reaches the API, with the address that QEMU leases to it. */
const API_LINK = { match: "52:54:00:12:34:56", addresses: ["10.0.2.15/24"] };
const DIAGNOSTICS =
  "ip -d address; ip route; cat /proc/net/bonding/*; journalctl -b -n 60 --no-pager -u corium-apid -u systemd-networkd";

/** The extra network interfaces that these cases need on the shared VM. */
export const MACHINE = { extraNicMacs: NIC_MACS };

const run = (node: SingleVmNode, script: string): Promise<string> =>
  node.shell.must(`{ ${script}; } || { ${DIAGNOSTICS}; false; }`, SLOW_MS);
const runUntilSuccess = (node: SingleVmNode, script: string): Promise<string> =>
  run(node, `timeout 90 sh -c 'until ${script}; do sleep 1; done'`);
const findInterfaceName = (node: SingleVmNode, mac: string): Promise<string> =>
  run(node, `ip -o link | grep -E '(ether|permaddr) ${mac}' | cut -d: -f2 | tr -d ' ' | grep -m1 '^e'`);
const readRunningDocument = async (node: SingleVmNode): Promise<object> =>
  parse(await run(node, "cat /etc/corium/config.yaml")) as object;

function apply(node: SingleVmNode, document: object, within: string): Promise<string> {
  const file = node.file("links.yaml", stringify(document));
  return node.operator.must(["apply", "node1", "--file", file, "--yes", "--confirm-within", within], SLOW_MS);
}

async function applyAndConfirm(node: SingleVmNode, document: object): Promise<void> {
  await apply(node, document, "1h");
  await node.operator.must(["confirm", "node1"], SLOW_MS);
}

const NAMESERVERS = "grep ^nameserver /run/systemd/resolve/resolv.conf";

const bonded = (mode: string, id: number, addresses: readonly string[], options: object = {}): readonly object[] => [
  { name: "bond0", bond: { members: [FIRST, SECOND], mode, ...options } },
  { name: "site", vlan: { link: "bond0", id }, addresses, routes: [{ to: "203.0.113.0/24", via: "198.51.100.1" }] },
];

/** The test cases by name, which site.vm.test.ts runs on its shared node. */
export const CASES: Record<string, (node: SingleVmNode) => Promise<void>> = {
  "a VLAN on a bond has static IPv4 and IPv6, survives a link failure, and is changed and removed": async (node) => {
    const running = await readRunningDocument(node);
    const leasedServer = await run(node, `${NAMESERVERS} -m1`);
    const far = await findInterfaceName(node, FAR);
    await run(
      node,
      `ip netns add far && ip link set ${far} netns far && ip -n far link set ${far} up &&
      ip -n far link add link ${far} name tagged up type vlan id 7 &&
      ip -n far address add 198.51.100.1/24 dev tagged && ip -n far address add 2001:db8:7::1/64 dev tagged`,
    );
    await applyAndConfirm(node, {
      ...running,
      links: bonded("active-backup", 7, ["198.51.100.2/24", "2001:db8:7::2/64"]),
      dns: { servers: ["198.51.100.53"], search: ["site.example.net"] },
      time: { servers: ["198.51.100.123"] },
    });
    await runUntilSuccess(node, "ping -c1 -W2 198.51.100.1 && ping -c1 -W2 2001:db8:7::1");
    await run(node, "ip route show 203.0.113.0/24 | grep 'via 198.51.100.1 dev site'");
    await runUntilSuccess(node, `[ "$(${NAMESERVERS})" = "nameserver 198.51.100.53" ]`);
    await runUntilSuccess(node, "timedatectl show-timesync | grep ^SystemNTPServers=198.51.100.123$");

    const active = await run(node, "cat /sys/class/net/bond0/bonding/active_slave");
    const pulled = active === (await findInterfaceName(node, FIRST)) ? "card0" : "card1";
    await node.setLink(false, pulled);
    await runUntilSuccess(
      node,
      `! grep -x ${active} /sys/class/net/bond0/bonding/active_slave && ping -c1 -W2 198.51.100.1`,
    );
    await node.setLink(true, pulled);

    await applyAndConfirm(node, { ...running, links: bonded("balance-xor", 8, ["198.51.100.3/24"]) });
    await runUntilSuccess(node, "[ $(wc -w </sys/class/net/bond0/bonding/slaves) = 2 ]");
    await run(node, "grep balance-xor /sys/class/net/bond0/bonding/mode && ip -d link show site | grep ' id 8 '");
    await runUntilSuccess(node, 'ip -br address show site | grep " 198.51.100.3/24 *$"');

    // Only the bond's options change, so the VLAN has to come back without a change to its own files.
    const hashed = bonded("balance-xor", 8, ["198.51.100.3/24"], { transmitHashPolicy: "layer3+4" });
    await applyAndConfirm(node, { ...running, links: hashed });
    await runUntilSuccess(node, "[ $(wc -w </sys/class/net/bond0/bonding/slaves) = 2 ]");
    await run(node, "grep -F layer3+4 /sys/class/net/bond0/bonding/xmit_hash_policy");
    await runUntilSuccess(node, 'ip -br address show site | grep " 198.51.100.3/24 *$"');

    // The hub does not speak LACP, so this bond has no address to wait for.
    const lacp = { name: "bond0", bond: { members: [FIRST, SECOND], mode: "802.3ad", lacpRate: "fast" } };
    await applyAndConfirm(node, { ...running, links: [lacp] });
    await run(node, "grep ^fast /sys/class/net/bond0/bonding/lacp_rate");
    await run(node, "grep '^layer2 ' /sys/class/net/bond0/bonding/xmit_hash_policy");

    await applyAndConfirm(node, running);
    await run(node, "! ip link show bond0 && ! ip link show site && ip netns delete far");
    await runUntilSuccess(node, `${NAMESERVERS} | grep -x "${leasedServer}"`);
    // timesyncd was restarted, which removed the harness's synchronization marker.
    await markClockSynchronized(node.shell);
  },

  "one apply adds a VLAN with a dot in its name, its sysctl, and a router outside its subnet": async (node) => {
    const running = await readRunningDocument(node);
    const parent = FIRST.replaceAll(":", "-").toUpperCase();
    const routes = [{ to: "203.0.113.0/24", via: "192.168.210.1" }];
    await applyAndConfirm(node, {
      ...running,
      node: { name: "node1", sysctls: { "net/ipv4/conf/lan.7/arp_ignore": 2 } },
      links: [
        { match: parent },
        { name: "lan.7", vlan: { link: parent, id: 7 }, addresses: ["198.51.100.2/32"], routes },
      ],
    });
    await runUntilSuccess(node, 'ip route show 203.0.113.0/24 | grep "via 192.168.210.1 dev lan.7 .*onlink"');
    await run(node, "grep -x 2 /proc/sys/net/ipv4/conf/lan.7/arp_ignore");
    await applyAndConfirm(node, running);
    await run(node, "! ip link show lan.7");
  },

  "a wrong gateway is rolled back automatically, and changing the node's own address is refused": async (node) => {
    const running = await readRunningDocument(node);
    const moved = node.file(
      "moved.yaml",
      stringify({ ...running, links: [{ ...API_LINK, addresses: ["10.0.2.16/24"] }] }),
    );
    const refused = await node.operator.cctl(
      ["apply", "node1", "--file", moved, "--yes", "--confirm-within", "10s"],
      SLOW_MS,
    );
    expect(refused.stdout + refused.stderr).toContain("this node's address in the cluster is 10.0.2.15");

    await run(node, "systemd-run -u routes-seen -p StandardOutput=file:/run/routes-seen ip monitor route");
    await apply(node, { ...running, links: [{ ...API_LINK, gateway: "10.0.2.99" }] }, "10s");
    const finished = await node.until("the apply is over", async () => {
      const last = (await node.operations()).find(({ kind }) => kind === "apply");
      return last?.failureReason !== undefined && last;
    });
    expect(finished).toMatchObject({ phase: "rolled-back", failureReason: expect.stringContaining("not confirmed") });
    await run(node, "systemctl stop routes-seen; grep '^default via 10.0.2.99' /run/routes-seen");
    await runUntilSuccess(node, 'ip route show default | grep "via 10.0.2.2 " && ! ip route | grep 10.0.2.99');
  },
};

/** Settings for the first boot's document, and a check that they are in effect, also after a power loss. */
export const KEPT = {
  yaml: `links:
  - { match: "${FIRST}" }
  - { name: kept, vlan: { link: "${FIRST}", id: 9 }, addresses: [192.168.209.2/24] }
dns: { search: [kept.example.net] }
`,
  async expectIn(node: SingleVmNode): Promise<void> {
    await runUntilSuccess(node, "ip address show kept | grep 192.168.209.2/24");
    await runUntilSuccess(node, "grep kept.example.net /run/systemd/resolve/resolv.conf");
  },
};
