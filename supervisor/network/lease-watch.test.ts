import { describe, expect, test } from "bun:test";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { waitForKeptAddress } from "../../provision/kept-address/order.ts";
import { releaseKeptAddress } from "../../provision/kept-address/release.ts";
import { beginOperation } from "../../state/runner.ts";
import { putKubeletKubeconfig } from "../../test/support/fake-kubelet-files.ts";
import {
  createLeasedNode,
  NEW_LEASE,
  NEW_MEMBER,
  OLD_LEASE,
  OLD_MEMBER,
  SITE_MACS,
} from "../../test/support/leased-node.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { recordMoveToNewMachine } from "../node/lifecycle/machine-change.ts";

type LeasedNode = ReturnType<typeof createLeasedNode>;

const CONTROLLER = "role: controller+worker\nstorage: { type: sqlite }\n";
const WORKER = "role: worker\njoin: { tokenFrom: { file: /etc/token } }\n";
const KEY = "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=";
const MESH = `wireguard: [{ name: wg0, address: 10.9.0.1/24, nodeAddress: true, generateKey: true, listenPort: 51820, peers: [{ publicKey: "${KEY}", allowedIPs: [10.9.0.2/32] }] }]\n`;
const RECORDED = { nodeIp: OLD_LEASE };
const BOTH = [NEW_LEASE, OLD_LEASE];

async function createWorkingNode(text = CONTROLLER, recorded: RecordedNodeIps = RECORDED): Promise<LeasedNode> {
  const node = createLeasedNode(text, recorded);
  await node.pollFor(0);
  return node;
}

async function createKeepingNode(text?: string, recorded?: RecordedNodeIps): Promise<LeasedNode> {
  const node = await createWorkingNode(text, recorded);
  node.replaceRouter();
  await node.pollFor(10);
  expect(await node.readKept()).toBeDefined();
  return node;
}

function toAddressedNode({ state }: LeasedNode) {
  const document = createCurrentDocumentReader(state)()?.document;
  if (document === undefined) throw new Error("no document");
  return { document, recorded: state.baseline.get()?.addresses ?? {} };
}

test("keeps the address after a power loss, while the other member is still waiting without its own", async () => {
  const node = await createWorkingNode();
  node.replaceRouter();
  await node.reboot();
  await node.pollFor(30);
  expect(node.listAddresses()).toEqual(BOTH);
  const members = [{ mac: SITE_MACS.member, address: NEW_MEMBER }];
  expect(await node.readKept()).toEqual({ address: OLD_LEASE, prefix: 24, link: "eth0", lease: NEW_LEASE, members });
  expect(node.listEvents()).toEqual([expect.stringMatching(/new address is 192\.168\.1\.11.*--move all/)]);
});

test("follows the lease of a member, and does not take its virtual IP for one", async () => {
  const node = await createKeepingNode();
  node.site.neighbours["192.168.1.100"] = SITE_MACS.member;
  await node.pollFor(50);
  expect(node.host.calls).toContainEqual(expect.stringMatching(/^exec arping .* 192\.168\.1\.100$/));
  expect((await node.readKept())?.members).toMatchObject([{ address: NEW_MEMBER }]);
  node.site.neighbours = { "192.168.1.13": SITE_MACS.member };
  await node.pollFor(90);
  expect((await node.readKept())?.members).toMatchObject([{ address: "192.168.1.13" }]);
});

test("finds a member in a far part of a large subnet", async () => {
  const node = await createWorkingNode();
  node.replaceRouter();
  node.site.leasePrefix = 22;
  node.site.neighbours = { "192.168.3.250": SITE_MACS.member };
  await node.pollFor(320);
  expect(node.listAddresses()).toEqual(BOTH);
});

test.each([
  [0, BOTH],
  [3_600, [NEW_LEASE]],
])("with a peer of the mesh whose last handshake was %d s ago, the node has %j", async (ageSeconds, addresses) => {
  const node = createLeasedNode(`${CONTROLLER}${MESH}`, { nodeIp: "10.9.0.1" });
  node.site.nodes = { n2: "10.9.0.2" };
  const handshake = node.host.clock.nowMs() / 1_000 - ageSeconds;
  const peer = ["wg0", KEY, "(none)", `${OLD_MEMBER}:51820`, "10.9.0.2/32", handshake, 1, 1, "off"];
  node.host.programs.set("wg", () => `wg0\tprivate\tpublic\t51820\toff\n${peer.join("\t")}\n`);
  await node.pollFor(0);
  node.replaceRouter();
  await node.pollFor(0);
  expect(node.listAddresses()).toEqual(addresses);
});

test("remembers a member that was off when the router was replaced", async () => {
  const node = await createWorkingNode();
  Object.assign(node.site, { neighbours: {}, areNodesReady: false });
  await node.pollFor(30);
  node.replaceRouter();
  await node.pollFor(0);
  expect(node.listAddresses()).toEqual(BOTH);
});

test("learns of a member that joins long after the daemon's start", async () => {
  const node = createLeasedNode(CONTROLLER, RECORDED);
  node.site.nodes = {};
  await node.pollFor(500);
  node.site.nodes = { n2: OLD_MEMBER };
  node.host.put("/proc/net/arp", `${OLD_MEMBER}  0x1  0x2  ${SITE_MACS.member}  *  eth0\n`);
  await node.pollFor(0);
  node.replaceRouter();
  node.site.neighbours = {};
  await node.pollFor(0);
  expect(node.listProblems()).toMatchObject([{ cause: expect.stringContaining("no other member") }]);
});

test("starts no program between two refreshes while the lease stays", async () => {
  const node = await createWorkingNode();
  await node.pollFor(500);
  const count = node.host.calls.length;
  await node.pollFor(300);
  expect(node.host.calls.slice(count).filter((call) => /^(?:exec|http|files\.write) /.test(call))).toEqual([]);
});

describe("does not keep the address, and says why", () => {
  const failProgram = (name: string) => (node: LeasedNode) => node.host.programs.set(name, () => ({ exitCode: 2 }));
  test.each<[string, (node: LeasedNode) => unknown]>([
    [
      `another device (MAC address ${SITE_MACS.stranger}) has it`,
      ({ site }) => (site.neighbours[OLD_LEASE] = SITE_MACS.stranger),
    ],
    ["192.0.2.0/24 is reachable through the new router", ({ site }) => (site.routed = ["192.0.2.1"])],
    ["192.0.2.0/24 is reachable through the new router", ({ site }) => (site.routed = [OLD_MEMBER])],
    ["no other member of its cluster responds on eth0", ({ site }) => (site.neighbours = {})],
    [
      "no other member of its cluster responds on eth0",
      ({ site }) => (site.neighbours = { [OLD_MEMBER]: SITE_MACS.stranger, [NEW_MEMBER]: SITE_MACS.stranger }),
    ],
    ["probing eth0 failed", failProgram("ping")],
    ["probing eth0 failed", failProgram("arping")],
    [
      "node.addresses excludes it",
      ({ apply }) => apply(`${CONTROLLER}node: { addresses: [192.168.1.0/24] }\n`, RECORDED),
    ],
    [
      "the document gives eth0 static addresses",
      ({ apply }) => apply(`${CONTROLLER}links: [{ match: eth0, addresses: [192.168.1.9/24] }]\n`, RECORDED),
    ],
    [
      "the document gives eth0 static addresses",
      ({ apply }) => apply(`${CONTROLLER}links: [{ match: eth0, dhcp4: true, addresses: [192.0.2.9/24] }]\n`, RECORDED),
    ],
  ])("%# %s", async (reason, change) => {
    const node = await createWorkingNode();
    node.replaceRouter();
    change(node);
    await node.pollFor(30);
    expect([node.listAddresses(), await node.readKept()]).toEqual([[NEW_LEASE], undefined]);
    expect(node.listProblems()).toMatchObject([{ code: "address-lost", cause: expect.stringContaining(reason) }]);
  });

  test.each<[string, (node: LeasedNode) => unknown]>([
    ["its API server never responded", ({ site }) => (site.nodes = undefined)],
    [
      "only a router responded for the member's address",
      ({ site }) => (site.neighbours[OLD_MEMBER] = SITE_MACS.router),
    ],
    [
      "the other Node was down, so that a stranger may have had its address",
      ({ site }) => (site.areNodesReady = false),
    ],
    [
      "there was no other Node, but etcd did not list its members",
      ({ site, apply }) => {
        site.nodes = {};
        apply("role: controller\n", RECORDED);
      },
    ],
  ])("if %s", async (_, prepare) => {
    const node = createLeasedNode(CONTROLLER, RECORDED);
    prepare(node);
    await node.pollFor(0);
    node.replaceRouter();
    await node.pollFor(30);
    expect(node.listProblems()).toMatchObject([{ cause: expect.stringContaining("knows of no other member") }]);
  });
});

test("never keeps a static address that an operator has replaced by a lease", async () => {
  const node = createLeasedNode(CONTROLLER, RECORDED);
  node.setAddresses([{ address: OLD_LEASE, isLease: false }]);
  await node.pollFor(0);
  node.setAddresses([]);
  node.replaceRouter();
  await node.pollFor(30);
  expect(node.listAddresses()).toEqual([NEW_LEASE]);
});

test.each<[string, (node: LeasedNode) => unknown]>([
  ["a lease that changed within one subnet", ({ setLease }) => setLease("192.0.2.77")],
  ["a disk in a machine with another interface", ({ site }) => (site.mac = SITE_MACS.stranger)],
  [
    "a disk that moved together with its interface",
    ({ host, paths }) => {
      host.put(paths.diskMove, "");
      return recordMoveToNewMachine(host, paths);
    },
  ],
  ["a node during an apply", (node) => beginOperation({ ...node, version: "1" }, "apply", { kind: "local" })],
  ["a rehearsal", ({ state }) => state.meta.set("restored", JSON.stringify({ rehearsal: {} }))],
  ["a node that an operator has moved", ({ apply }) => apply(CONTROLLER, { nodeIp: NEW_LEASE })],
])("never keeps the address of %s", async (_, change) => {
  const node = await createWorkingNode();
  node.replaceRouter();
  node.site.neighbours[OLD_MEMBER] = SITE_MACS.member;
  await change(node);
  await node.pollFor(30);
  expect([node.listAddresses().length, await node.readKept(), node.listProblems()]).toEqual([1, undefined, []]);
});

test("keeps the address once a late member has its own, however long that takes", async () => {
  const node = await createWorkingNode();
  node.replaceRouter();
  node.site.neighbours = {};
  await node.pollFor(1_200);
  node.site.neighbours = { [OLD_MEMBER]: SITE_MACS.member };
  await node.pollFor(0);
  expect([node.listAddresses(), node.listProblems()]).toEqual([BOTH, []]);
});

test("probes again at each boot, also after the node has moved to a static address", async () => {
  const node = await createKeepingNode();
  const moved = `${CONTROLLER}node: { addresses: [192.168.1.0/24] }\nlinks: [{ match: eth0, addresses: [${NEW_LEASE}/24] }]\n`;
  node.apply(moved, { nodeIp: NEW_LEASE });
  await node.reboot();
  node.setAddresses([{ address: NEW_LEASE, isLease: false }]);
  node.site.neighbours[OLD_LEASE] = SITE_MACS.stranger;
  await node.pollFor(10);
  expect([node.listAddresses(), node.listProblems()]).toMatchObject([[NEW_LEASE], [{ code: "network-changed" }]]);
  node.site.neighbours = { [OLD_MEMBER]: SITE_MACS.member };
  await node.pollFor(10);
  expect(node.listAddresses()).toEqual(BOTH);
});

test("takes the address off a link that is plugged into a third network alone", async () => {
  const node = await createKeepingNode();
  node.site.neighbours = {};
  node.setLease("198.51.100.11");
  await node.pollFor(0);
  expect(node.listAddresses()).toEqual(["198.51.100.11"]);
});

test.each([OLD_LEASE, "192.0.2.77"])("has only its lease %s once the old network returns", async (lease) => {
  const node = await createKeepingNode();
  node.setLease(lease);
  await node.pollFor(10);
  expect([node.listAddresses(), await node.readKept()]).toEqual([[lease], undefined]);
  expect(node.listEvents().at(-1)).toContain("192.0.2.0/24 has returned");
});

test("leaves the address to a document that makes it static", async () => {
  const node = await createKeepingNode();
  node.apply(`${CONTROLLER}links: [{ match: eth0, dhcp4: true, addresses: [${OLD_LEASE}/24] }]\n`, RECORDED);
  await node.pollFor(10);
  expect([node.listAddresses(), await node.readKept()]).toEqual([BOTH, undefined]);
});

test("keeps the address after its own move until it is released, and never again", async () => {
  const node = await createKeepingNode();
  node.apply(CONTROLLER, { nodeIp: NEW_LEASE });
  await node.pollFor(30);
  expect(node.listAddresses()).toEqual(BOTH);
  await releaseKeptAddress(node.host, node.paths, toAddressedNode(node));
  await node.reboot();
  await node.pollFor(30);
  expect([node.listAddresses(), await node.readKept()]).toEqual([[NEW_LEASE], undefined]);
});

test("a machine that is alone in its cluster needs no member, and releases the address once it has moved", async () => {
  const node = createLeasedNode(CONTROLLER, RECORDED);
  node.site.nodes = {};
  await node.pollFor(0);
  node.replaceRouter();
  await node.pollFor(30);
  expect(node.listAddresses()).toEqual(BOTH);
  node.apply(CONTROLLER, { nodeIp: NEW_LEASE });
  await node.pollFor(0);
  expect(node.listAddresses()).toEqual(BOTH);
  node.site.nodes = {};
  await node.pollFor(0);
  expect([node.listAddresses(), await node.readKept()]).toEqual([[NEW_LEASE], undefined]);
});

test("finds a member that joined just before the power loss, and keeps the address for it after the move", async () => {
  const node = createLeasedNode(CONTROLLER, RECORDED);
  node.site.nodes = {};
  await node.pollFor(0);
  node.replaceRouter();
  await node.reboot();
  await node.pollFor(30);
  node.site.nodes = { n2: OLD_MEMBER };
  node.site.neighbours[OLD_MEMBER] = SITE_MACS.member;
  await node.pollFor(60);
  expect((await node.readKept())?.members).toEqual([{ mac: SITE_MACS.member, address: NEW_MEMBER }]);
  node.apply(CONTROLLER, { nodeIp: NEW_LEASE });
  await node.pollFor(30);
  expect(node.listAddresses()).toEqual(BOTH);
});

describe("without a recorded address", () => {
  test.each([CONTROLLER, WORKER])("k0s finds the kept address first: %j", async (text) => {
    expect((await createKeepingNode(text, {})).listAddresses()).toEqual([OLD_LEASE, NEW_LEASE]);
  });

  test("a worker finds its lease first once it connects to the new subnet", async () => {
    const node = await createKeepingNode(WORKER, {});
    putKubeletKubeconfig(node.host, `${NEW_MEMBER}:6443`);
    await node.pollFor(0);
    expect(node.listAddresses()).toEqual(BOTH);
  });

  test("the start of k0s waits for the decision, but not for ever", async () => {
    const node = await createWorkingNode(WORKER, {});
    async function isDelayed(): Promise<boolean> {
      const startMs = node.host.clock.monotonicMs();
      await waitForKeptAddress(node.host, node.paths, toAddressedNode(node));
      return node.host.clock.monotonicMs() > startMs;
    }
    expect(await isDelayed()).toBe(false);
    node.replaceRouter();
    expect(await isDelayed()).toBe(true);
    await node.pollFor(10);
    expect(await isDelayed()).toBe(false);
  });

  test("a worker that moves alone and reaches its cluster through a router reports nothing", async () => {
    const node = await createWorkingNode(WORKER, {});
    node.replaceRouter();
    Object.assign(node.site, { neighbours: {}, nodes: {} });
    await node.pollFor(10);
    expect([node.listAddresses(), node.listProblems()]).toEqual([[NEW_LEASE], []]);
  });

  test("a controller that runs at its new lease still keeps the address for a late worker", async () => {
    const node = await createWorkingNode(CONTROLLER, {});
    node.replaceRouter();
    Object.assign(node.site, { neighbours: {}, nodes: { n2: OLD_MEMBER } });
    await node.pollFor(60);
    expect(node.listProblems()).toMatchObject([{ code: "network-changed", subject: NEW_LEASE }]);
    node.site.neighbours = { [OLD_MEMBER]: SITE_MACS.member };
    await node.pollFor(10);
    expect(node.listAddresses()).toEqual([OLD_LEASE, NEW_LEASE]);
  });
});
