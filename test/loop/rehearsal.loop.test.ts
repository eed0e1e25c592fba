// needs: nft, ping
/** Loads the rules of a rehearsal with the real nft, and sends packets through them on a private LAN. */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { mkdirSync, rmdirSync } from "node:fs";
import { renderRehearsalRules } from "../../render/firewall/rehearsal.ts";
import { runOnSandboxHost, runProgramOrThrow } from "../../sandbox/container/process.ts";
import { findReachable, listTargets } from "../firewall/probe.ts";
import {
  createTestLan,
  LAN_LAPTOP_ADDRESS as SERVER,
  type NamespacePrefix,
  runIpCommands,
  type TestLan,
} from "../netboot/lan.ts";
import { findCgroup2Mount, isPrerequisiteMet, testNeeding } from "../runner/needs.ts";

setDefaultTimeout(120_000);

const NEEDS = ["network namespaces", "cgroup v2", "nft", "ping", "setpriv"];
const [NODE, NODE6, ORIGINAL, VIP, VIP6] = ["192.0.2.31", "2001:db8::31", "192.0.2.11", "192.0.2.100", "2001:db8::100"];
const SERVER6 = "2001:db8::2";
/** This cgroup stands in for system.slice, which belongs to the machine that runs the tests. */
const SLICE = `corium-test-${process.pid}`;
const slice = `${findCgroup2Mount()}/${SLICE}`;

let lan: TestLan;
let node: NamespacePrefix, original: NamespacePrefix, pod: NamespacePrefix, macvlanPod: NamespacePrefix;
const pidOf = (enter: readonly string[]) => enter.at(-1)?.split("/")[2];

const TARGETS = [
  ...listTargets("tcp", SERVER, [25, 53, 443, 2049, 5000]),
  ...listTargets("tcp", ORIGINAL, [443, 7443]),
  `tcp ${SERVER6} 25`,
];
const IPV4_TARGETS = TARGETS.slice(0, -1);
const STUB_RESOLVER = "tcp 127.0.0.53 53";

beforeAll(async () => {
  if (!NEEDS.every(isPrerequisiteMet)) return;
  mkdirSync(slice);
  lan = await createTestLan();
  [node, original] = [await lan.addHost(NODE), await lan.addHost(ORIGINAL)];
  [pod, macvlanPod] = [await lan.addHost("192.0.2.250"), await lan.addHost("192.0.2.251")];
  for (const enter of [pod, macvlanPod]) await runIpCommands(enter, ["link delete eth0"]);
  await runProgramOrThrow([...node, "sysctl", "net.ipv4.ip_forward=1"]);
  await runIpCommands(node, [
    "link set eth0 down",
    "link set eth0 name host0 up",
    `address add ${VIP}/24 dev host0`,
    `address add ${NODE6}/64 dev host0 nodad`,
    `address add ${VIP6}/64 dev host0 nodad preferred_lft 0`,
    `link add veth-pod up type veth peer eth0 netns ${pidOf(pod)}`,
    "address add 10.244.0.1/24 dev veth-pod",
    `link add link host0 name eth0 netns ${pidOf(macvlanPod)} type macvlan`,
  ]);
  await runIpCommands(pod, [
    "address add 10.244.0.2/24 dev eth0",
    "link set eth0 up",
    "route add default via 10.244.0.1",
  ]);
  await runIpCommands(macvlanPod, ["address add 192.0.2.251/24 dev eth0", "link set eth0 up"]);
  await runIpCommands(lan.laptop, [`address add ${SERVER6}/64 dev eth0 nodad`]);
  const masquerade =
    "table ip cni { chain out { type nat hook postrouting priority srcnat; oif host0 masquerade; }; }\n";
  await runProgramOrThrow([...node, "nft", "-f", "-"], undefined, masquerade);
});

afterAll(async () => {
  if (!NEEDS.every(isPrerequisiteMet)) return;
  await lan.close();
  rmdirSync(slice);
});

const answersPing = async (address: string): Promise<boolean> =>
  (await runOnSandboxHost([...lan.laptop, "ping", "-c", "1", "-w", "3", address])).exitCode === 0;

const probeAll = () =>
  Promise.all([
    findReachable(node, [...TARGETS, STUB_RESOLVER]),
    findReachable(pod, IPV4_TARGETS),
    findReachable(macvlanPod, IPV4_TARGETS),
    ...[VIP, VIP6, NODE, NODE6].map(answersPing),
  ]);

testNeeding(NEEDS, "without the rules, pods reach everything and can take an address", async () => {
  expect(await probeAll()).toEqual([[...TARGETS, STUB_RESOLVER], IPV4_TARGETS, IPV4_TARGETS, true, true, true, true]);
});

testNeeding(NEEDS, "the rules load, also a second time", async () => {
  const rules = renderRehearsalRules({
    interfaces: ["host0"],
    ownAddresses: [NODE, NODE6],
    originalAddresses: [ORIGINAL],
    downloadPorts: [443, 5000],
  }).replaceAll("system.slice", SLICE);
  const load = ["unshare", "--mount", "sh", "-ec", `mount --bind ${findCgroup2Mount()} /sys/fs/cgroup; nft -f -`];
  for (const _ of [1, 2]) await runProgramOrThrow([...node, ...load], undefined, rules);
  for (const enter of [node, lan.laptop]) await runIpCommands(enter, ["neighbor flush all"]);
});

testNeeding(NEEDS, "no pod reaches anything outside or takes an address, whichever network it is on", async () => {
  expect(await probeAll()).toEqual([[], [], [], false, false, true, true]);
});

testNeeding(NEEDS, "the node's services reach DNS, and as root the registries, but never the original", async () => {
  const service = ["sh", "-ec", `echo 0 >${slice}/cgroup.procs; exec "$@"`, "sh", ...node];
  const apiServer = [...service, "setpriv", "--reuid=601", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"];
  expect(
    await Promise.all([findReachable(service, [...TARGETS, STUB_RESOLVER]), findReachable(apiServer, TARGETS)]),
  ).toEqual([[...listTargets("tcp", SERVER, [53, 443, 5000]), STUB_RESOLVER], [`tcp ${SERVER} 53`]]);
});

testNeeding(NEEDS, "pods and the node reach each other, and the node responds to anyone but the original", async () => {
  const ownPorts = [`tcp ${NODE} 6443`, `tcp ${NODE6} 6443`];
  expect(
    await Promise.all([
      findReachable(pod, [`tcp ${NODE} 6443`]),
      findReachable(node, ["tcp 10.244.0.2 80"]),
      findReachable(lan.laptop, ownPorts),
      findReachable(original, [`tcp ${NODE} 6443`]),
    ]),
  ).toEqual([[`tcp ${NODE} 6443`], ["tcp 10.244.0.2 80"], ownPorts, []]);
});
