// needs: nft, ping
/**
 * Loads the rendered rules with the real nft, and sends packets through them. Every host is a network namespace on one
 * private LAN. A veth stands in for WireGuard, which not every kernel has.
 */
import { afterAll, beforeAll, expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { ok } from "../../lib/core/result.ts";
import { openApiPortForRecovery, readFirewallStatus } from "../../provision/firewall/load.ts";
import { FIREWALL_LOADED_FILE, FIREWALL_RULES_FILE } from "../../render/firewall/model.ts";
import { renderFirewall } from "../../render/firewall/render.ts";
import { UPLINK_BRIDGE_GROUP } from "../../render/network.ts";
import { applyConfigPartFiles } from "../../provision/parts/change.ts";
import { runOnSandboxHost, runProgramOrThrow, startBackgroundProcess } from "../../sandbox/container/process.ts";
import { until } from "../../sandbox/until.ts";
import { findReachable, listTargets, PROBE_COMMAND } from "../firewall/probe.ts";
import { createTestLan, type NamespacePrefix, runIpCommands, type TestLan } from "../netboot/lan.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { readExampleDocuments } from "../support/examples.ts";
import { fakeHost } from "../support/fake-host.ts";

const NEEDS = ["network namespaces", "nft", "ping"];
const [NODE, NODE6, VIP, OVERLAY, OVERLAY6] = ["192.0.2.11", "2001:db8::11", "192.0.2.100", "10.9.0.1", "fd09::1"];
const [POD, PEER, SERVICE] = ["10.244.0.2", "10.9.0.2", "10.96.0.1"];
const TCP_PORTS = [22, 80, 179, 443, 2379, 2380, 6443, 6444, 7443, 8050, 8132, 9100, 9443, 10249, 10250];
const UDP_PORTS = [68, 111, 546, 4789, 7946, 51820];

const WITH_OVERLAY = `role: controller+worker
cluster: { endpoint: ${VIP} }
ha: { enabled: true, virtualIP: ${VIP}/24, authPass: secret }
wireguard: [{ name: wg0, address: [${OVERLAY}/24, "${OVERLAY6}/64"], listenPort: 51820, nodeAddress: true, generateKey: true }]
`;
const WITH_FIREWALL = `${WITH_OVERLAY}firewall:
  operators: [192.0.2.2, "2001:db8::2"]
  members: [192.0.2.8/29, 192.0.2.12, "2001:db8::12"]
  allow:
    - { port: 443 }
    - { port: 8000-8099, from: [192.0.2.66, 192.0.2.64/30, "2001:db8::66"] }
    - { port: 9100, from: [operators] }
    - { port: 7946, protocol: udp, from: [members] }
`;
/** These rules translate addresses as kube-proxy and k0s's load balancer do. */
const FOREIGN_TABLE = `table ip foreign {
  chain prerouting {
    type nat hook prerouting priority -100
    ip daddr ${VIP} tcp dport 6443 redirect to :6444
    fib daddr type local tcp dport 30080 dnat to ${POD}:80
    fib daddr type local tcp dport 30443 dnat to ${OVERLAY}:443
    ip daddr ${SERVICE} ip protocol tcp dnat to ${POD}:80
  }
}
`;

let lan: TestLan;
let hosts: Readonly<Record<"node" | "operator" | "member" | "stranger" | "pod" | "peer", NamespacePrefix>>;
let echo: Bun.Subprocess | undefined;

const nft = (script: string): Promise<string> =>
  runProgramOrThrow([...hosts.node, "nft", "-f", "-"], undefined, script);

/** The files are in memory, and nft runs in the node's namespace. */
const host = fakeHost({
  programs: { nft: ({ argv, stdinText }) => runOnSandboxHost([...hosts.node, ...argv], undefined, stdinText) },
});

function render(text: string): string | undefined {
  const { document, findings } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return renderFirewall(document)[0]?.content;
}

function load(content: string | undefined) {
  const file =
    content === undefined ? { path: FIREWALL_RULES_FILE } : { path: FIREWALL_RULES_FILE, mode: 0o644, content };
  return applyConfigPartFiles({ host, reason: "apply", warn: () => {} }, [file]);
}

async function addHost(number: number): Promise<NamespacePrefix> {
  const enter = await lan.addHost(`192.0.2.${number}`);
  await runIpCommands(enter, [
    `address add 2001:db8::${number}/64 dev eth0 nodad`,
    `route add 10.0.0.0/8 via ${NODE}`,
    `route add fd09::/64 via ${NODE6}`,
  ]);
  return enter;
}

/** Adds a host that is connected only to the node, whose end of the link is called `link`. */
async function addHostBehind(node: NamespacePrefix, link: string, subnet: string): Promise<NamespacePrefix> {
  const enter = await lan.addHost("192.0.2.250");
  await runIpCommands(enter, ["link delete eth0"]);
  const namespace = enter.at(-1)?.split("/")[2];
  await runIpCommands(node, [
    `link add ${link} up type veth peer eth0 netns ${namespace}`,
    `address add ${subnet}.1/24 dev ${link}`,
  ]);
  await runIpCommands(enter, [
    `address add ${subnet}.2/24 dev eth0`,
    "link set eth0 up",
    `route add default via ${subnet}.1`,
  ]);
  return enter;
}

beforeAll(async () => {
  if (!NEEDS.every(isPrerequisiteMet)) return;
  lan = await createTestLan();
  const node = await lan.addHost(NODE);
  await runProgramOrThrow([...node, "sysctl", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.rp_filter=0"]);
  await runIpCommands(node, [
    "link set eth0 down",
    "link set eth0 name host0 up",
    `address add ${NODE6}/64 dev host0 nodad`,
    `address add ${VIP}/24 dev host0`,
  ]);
  await runIpCommands(lan.laptop, ["address add 2001:db8::2/64 dev eth0 nodad"]);
  const [pod, peer] = [await addHostBehind(node, "veth-pod", "10.244.0"), await addHostBehind(node, "wg0", "10.9.0")];
  await runIpCommands(node, [`address add ${OVERLAY6}/64 dev wg0 nodad`]);
  hosts = { node, operator: lan.laptop, member: await addHost(12), stranger: await addHost(66), pod, peer };
  await nft(FOREIGN_TABLE);
  echo = startBackgroundProcess(
    [...node, ...PROBE_COMMAND, "--echo", ...UDP_PORTS.map(String)],
    join(lan.directory, "echo.log"),
    false,
  );
  await until("the UDP ports", async () => (await runProgramOrThrow([...node, "ss", "-lunH"])).includes(":51820"));
});

afterAll(async () => {
  echo?.kill("SIGKILL");
  if (NEEDS.every(isPrerequisiteMet)) await lan.close();
});

const allPortsOf = (address: string): readonly string[] => [
  ...listTargets("tcp", address, TCP_PORTS),
  ...listTargets("udp", address, UDP_PORTS),
];

/** Returns the open ports of an address as text, such as `tcp 22, udp 68`. */
async function scan(from: NamespacePrefix, address: string): Promise<string> {
  return (await findReachable(from, allPortsOf(address))).join(", ").replaceAll(` ${address}`, "");
}

testNeeding(NEEDS, "without rules, a neighbor reaches every port and the overlay addresses", async () => {
  const targets = [
    ...allPortsOf(NODE),
    ...allPortsOf(NODE6),
    ...[OVERLAY, OVERLAY6, POD, SERVICE].map((to) => `tcp ${to} 80`),
  ];
  expect(await findReachable(hosts.stranger, targets)).toEqual(targets);
});

testNeeding(NEEDS, "an overlay address is closed to the LAN, and open to peers, pods and the node", async () => {
  expect(await load(render(WITH_OVERLAY))).toEqual(ok(undefined));
  const closed = [`tcp ${OVERLAY} 6443`, `tcp ${OVERLAY6} 6443`, `tcp ${OVERLAY} 30080`];
  // The last two are a NodePort whose endpoint is the overlay address, and a peer to which the node routes its LAN.
  const open = [...allPortsOf(NODE), `tcp ${VIP} 6443`, `tcp ${NODE} 30443`, `tcp ${PEER} 80`];
  expect(await findReachable(hosts.stranger, [...closed, ...open])).toEqual(open);
  for (const from of [hosts.peer, hosts.pod, hosts.node])
    expect(await findReachable(from, [`tcp ${OVERLAY} 6443`])).toHaveLength(1);
});

testNeeding(NEEDS, "an interface counts as physical if it has no kind or one of the listed kinds", async () => {
  // A namespace cannot have a physical interface, and bonds need a module. Loopback has no kind either.
  const rules = render(WITH_OVERLAY) ?? "";
  const target = [`tcp ${OVERLAY} 6443`];
  expect(await load(rules.replace("iif lo accept", ""))).toEqual(ok(undefined));
  expect(await findReachable(hosts.node, target)).toEqual([]);
  expect(await load(rules.replace('"bond"', '"veth"'))).toEqual(ok(undefined));
  expect(await findReachable(hosts.pod, target)).toEqual([]);
});

testNeeding(NEEDS, "traffic that Cilium marks for its proxy passes, but only with a custom CNI", async () => {
  // The upper half of the mark holds the proxy's port.
  const rules = "tcp dport 80 meta mark set 0x3a980200; tcp dport 22 meta mark set 0xa00";
  await nft(`table ip marks { chain prerouting { type filter hook prerouting priority raw; ${rules}; }; }`);
  const targets = listTargets("tcp", NODE, [22, 80]);
  expect(await load(render(`${WITH_FIREWALL}network: { cni: custom }`))).toEqual(ok(undefined));
  const withCustomCni = await findReachable(hosts.stranger, targets);
  await nft("delete table ip marks");
  expect(withCustomCni).toEqual([`tcp ${NODE} 80`]);
  expect(render(WITH_FIREWALL)).not.toContain("0x200");
});

testNeeding(NEEDS, "an interface in the group of the document's bridges counts as physical", async () => {
  expect(await load(render(WITH_OVERLAY))).toEqual(ok(undefined));
  await runIpCommands(hosts.node, [`link set dev veth-pod group ${UPLINK_BRIDGE_GROUP}`]);
  const reached = await findReachable(hosts.pod, [`tcp ${OVERLAY} 6443`]);
  await runIpCommands(hosts.node, ["link set dev veth-pod group 0"]);
  expect(reached).toEqual([]);
});

testNeeding(NEEDS, "each source reaches exactly its ports, over IPv4 and IPv6", async () => {
  expect(await load(render(WITH_FIREWALL))).toEqual(ok(undefined));
  // Neighbor discovery has to pass the rules too.
  for (const enter of Object.values(hosts)) await runIpCommands(enter, ["neighbour flush all"]);
  const member =
    "tcp 179, tcp 443, tcp 2380, tcp 6443, tcp 6444, tcp 7443, tcp 8132, tcp 9443, tcp 10250, udp 68, udp 546, udp 7946, udp 51820";
  for (const address of [NODE, NODE6]) {
    expect(
      await Promise.all([hosts.stranger, hosts.operator, hosts.member].map((from) => scan(from, address))),
    ).toEqual([
      "tcp 443, tcp 8050, udp 68, udp 546, udp 51820",
      "tcp 22, tcp 443, tcp 6443, tcp 6444, tcp 7443, tcp 9100, udp 68, udp 546, udp 51820",
      member,
    ]);
    await runProgramOrThrow([...hosts.stranger, "ping", "-c", "1", "-w", "10", address]);
  }
  expect(await scan(hosts.peer, OVERLAY)).toBe(member);
  expect(await findReachable(hosts.pod, allPortsOf("10.244.0.1"))).toEqual(allPortsOf("10.244.0.1"));
  expect(await findReachable(hosts.node, ["tcp 192.0.2.66 80", "tcp 2001:db8::66 80"])).toHaveLength(2);
});

testNeeding(NEEDS, "a stranger reaches a NodePort, but not the virtual IP's API, a Service or a pod", async () => {
  expect(await load(render(WITH_FIREWALL))).toEqual(ok(undefined));
  const targets = [`tcp ${NODE} 30080`, `tcp ${VIP} 6443`, `tcp ${SERVICE} 443`, `tcp ${POD} 80`];
  expect(await findReachable(hosts.stranger, targets)).toEqual([`tcp ${NODE} 30080`]);
  expect(await findReachable(hosts.member, targets)).toEqual(targets);
  expect(await findReachable(hosts.pod, ["tcp 192.0.2.66 80"])).toHaveLength(1);
});

testNeeding(NEEDS, "the console opens only the API port, until the rules are loaded again", async () => {
  await load(render(WITH_OVERLAY));
  expect(await openApiPortForRecovery(host)).toMatchObject({ error: { code: "no-firewall" } });
  await load(render(WITH_FIREWALL));
  expect([await openApiPortForRecovery(host), await openApiPortForRecovery(host)]).toEqual([
    ok(undefined),
    ok(undefined),
  ]);
  expect(await findReachable(hosts.stranger, listTargets("tcp", NODE, [22, 6443, 7443]))).toEqual([`tcp ${NODE} 7443`]);
  expect(await readFirewallStatus(host, undefined)).toEqual({ enabled: true, state: "loaded", isApiOpen: true });
  await load(render(WITH_FIREWALL));
  expect(await readFirewallStatus(host, undefined)).toEqual({ enabled: true, state: "loaded" });
});

testNeeding(NEEDS, "the status notices every change to the table", async () => {
  for (const [script, state] of [
    ["insert rule inet corium input accept", "changed"],
    ["add element inet corium operators4 { 192.0.2.66 }", "changed"],
    ["add element inet corium recovery { 7443 }", "changed"],
    ["flush table inet corium", "changed"],
    ["delete table inet corium", "not-loaded"],
  ] as const) {
    await load(render(WITH_FIREWALL));
    await nft(`${script}\n`);
    expect([script, await readFirewallStatus(host, undefined)]).toEqual([script, { enabled: true, state }]);
  }
});

testNeeding(
  NEEDS,
  "the boot unit's commands load the rules, and leave the listing that the status expects",
  async () => {
    await load(undefined);
    const rules = render(WITH_FIREWALL) ?? "";
    const path = join(lan.directory, "firewall.nft");
    await Bun.write(path, rules);
    host.put(FIREWALL_RULES_FILE, rules);
    const unit = readFileSync(
      join(import.meta.dir, "../../iso/rootfs/usr/lib/systemd/system/corium-firewall.service"),
      "utf8",
    );
    expect(unit).toContain(`StandardOutput=truncate:${FIREWALL_LOADED_FILE}\n`);
    for (const command of unit.match(/(?<=^ExecStart=).*/gm) ?? []) {
      const argv = command.replace(FIREWALL_RULES_FILE, path).split(" ");
      host.put(FIREWALL_LOADED_FILE, await runProgramOrThrow([...hosts.node, ...argv]));
    }
    expect(await readFirewallStatus(host, undefined)).toEqual({ enabled: true, state: "loaded" });
  },
);

testNeeding(NEEDS, "rules that nft refuses change nothing, and no load or removal touches another table", async () => {
  const list = (...what: readonly string[]) => runProgramOrThrow([...hosts.node, "nft", "list", ...what]);
  const foreign = await list("table", "ip", "foreign");
  await load(render(WITH_FIREWALL));
  const before = await list("ruleset");
  expect((await load(`${render(WITH_OVERLAY)}add rule inet corium missing accept\n`)).ok).toBe(false);
  expect(await list("ruleset")).toBe(before);
  expect([await load(undefined), await load(undefined)]).toEqual([ok(undefined), ok(undefined)]);
  expect(await list("ruleset")).toBe(foreign);
  expect(await readFirewallStatus(host, undefined)).toBeUndefined();
});

testNeeding(NEEDS, "nft accepts the rules of every example, and of the largest and widest lists", async () => {
  const members = Array.from({ length: 4096 }, (_, at) => `10.${at >> 6}.${at & 63}.7`);
  const firewalls = [
    { operators: ["0.0.0.0/0", "::/0", "192.0.2.7"], members },
    {
      operators: ["::1"],
      members: ["192.0.2.0/24"],
      allow: [{ port: "1-65535", from: ["0.0.0.0/0", "192.0.2.7"] }, { port: "80-80" }],
    },
  ] as const;
  const texts = firewalls.map((firewall) => JSON.stringify({ role: "single", network: { cni: "custom" }, firewall }));
  for (const text of texts) expect(await load(render(text))).toEqual(ok(undefined));
  const firewall = { operators: ["198.51.100.0/24"] };
  for (const { name, parsed } of readExampleDocuments()) {
    if (parsed.document === undefined) throw new Error(`${name} is invalid`);
    const [file] = renderFirewall({ firewall, ...parsed.document });
    expect([name, await load(file?.content)]).toEqual([name, ok(undefined)]);
  }
});
