import { expect, test } from "bun:test";
import { CONSOLE_LEASE_FILE } from "../../render/network.ts";
import { createNodeOnLan, type FakeRoute, LAN_MACS } from "../../test/support/fake-lan.ts";

const SILENT = ["the gateway 192.0.2.1 no longer responds on eno1"];
const respondFor =
  (...addresses: readonly string[]) =>
  (address: string): readonly string[] =>
    addresses.includes(address) ? [LAN_MACS.router] : [];

async function createNodeWithProvenGateway() {
  const node = createNodeOnLan();
  const { gateway } = node.startDaemon();
  expect(await node.pollFor(gateway, 0)).toEqual([]);
  node.lan.respond = () => [];
  return { ...node, gateway };
}

test("reports a gateway that stops responding, after a grace period, and its return", async () => {
  const { lan, gateway, pollFor, listEvents } = await createNodeWithProvenGateway();
  expect(await pollFor(gateway, 20)).toEqual([]);
  expect(await pollFor(gateway, 20)).toEqual(SILENT);
  lan.respond = respondFor("192.0.2.1");
  expect(await pollFor(gateway, 0)).toEqual([]);
  expect(listEvents()).toEqual([expect.stringContaining("check the router"), "the gateway 192.0.2.1 responds again"]);
});

test("reports a router that did not survive the power cut that rebooted the node", async () => {
  const { host, startDaemon, pollFor } = await createNodeWithProvenGateway();
  host.boot();
  expect(await pollFor(startDaemon().gateway, 60)).toEqual(SILENT);
});

test("ignores a gateway that has never responded", async () => {
  const { lan, gateway, pollFor } = await createNodeWithProvenGateway();
  lan.routes = [{ dev: "eno1", gateway: "192.0.2.254" }];
  expect(await pollFor(gateway, 60)).toEqual([]);
});

test("follows a change of the gateway", async () => {
  const { lan, gateway, pollFor } = await createNodeWithProvenGateway();
  lan.routes = [{ dev: "eno1", gateway: "192.0.2.254" }];
  lan.respond = respondFor("192.0.2.254");
  expect(await pollFor(gateway, 60)).toEqual([]);
  lan.respond = () => [];
  expect(await pollFor(gateway, 60)).toEqual(["the gateway 192.0.2.254 no longer responds on eno1"]);
});

test("leaves a link without a carrier to the network check, and does not call that a recovery", async () => {
  const { lan, gateway, pollFor, listEvents } = await createNodeWithProvenGateway();
  expect(await pollFor(gateway, 60)).toEqual(SILENT);
  lan.links.eno1.hasCarrier = false;
  expect(await pollFor(gateway, 60)).toEqual([]);
  expect(listEvents()).toHaveLength(1);
});

test("probes from the address in the gateway's subnet, because a router may ignore any other", async () => {
  const { lan, startDaemon, pollFor } = await createNodeWithProvenGateway();
  const { gateway } = startDaemon();
  lan.links.eno1.addresses = ["198.51.100.50/24", "192.0.2.50/24"];
  lan.respond = (_, source) => (source === "192.0.2.50" ? [LAN_MACS.router] : []);
  expect(await pollFor(gateway, 60)).toEqual([]);
});

test("keeps the fault while the link cannot be probed", async () => {
  const { host, gateway, pollFor } = await createNodeWithProvenGateway();
  await pollFor(gateway, 60);
  host.programs.set("arping", () => ({ exitCode: 2 }));
  expect(await pollFor(gateway, 60)).toEqual(SILENT);
});

test("a rehearsal sends no probes", async () => {
  const { host, state, startDaemon, pollFor } = createNodeOnLan();
  state.meta.set("restored", JSON.stringify({ rehearsal: {} }));
  const { gateway, addressConflict, podNetwork } = startDaemon();
  for (const watch of [gateway, addressConflict, podNetwork]) await pollFor(watch, 0);
  expect(host.calls.filter((call) => /^(?:exec|http) |kubelet/.test(call))).toEqual([]);
});

const second = (metric: number): FakeRoute => ({ dev: "eno2", gateway: "198.51.100.1", metric });

test.each([
  ["a silent backup gateway is no fault", second(200), "192.0.2.1", []],
  ["a backup gateway does not replace a silent one", second(200), "198.51.100.1", SILENT],
  ["one of two gateways with the same metric is enough", second(0), "198.51.100.1", []],
  ["a dead IPv6 route is no fault on an IPv4 node", { dev: "eno1", gateway: "fe80::1" }, "192.0.2.1", []],
])("%s", async (_, route, survivor, expected) => {
  const { lan, startDaemon, pollFor } = createNodeOnLan();
  lan.links.eno1.addresses = ["192.0.2.50/24", "2001:db8::50/64"];
  lan.links["eno2"] = { mac: LAN_MACS.eno2, addresses: ["198.51.100.50/24"] };
  lan.routes = [...lan.routes, route];
  lan.respond = () => [LAN_MACS.router];
  const { gateway } = startDaemon();
  await pollFor(gateway, 0);
  [lan.respond, lan.neighbourState] = [respondFor(survivor), "FAILED"];
  expect(await pollFor(gateway, 60)).toEqual(expected);
});

test.each([
  ["at once if the kernel has seen it fail", "FAILED", 60],
  ["after a quarter of an hour without traffic", "STALE", 900],
])("a dual-stack node reports its IPv6 gateway %s", async (_, neighbourState, seconds) => {
  const recorded = { nodeIp: "192.0.2.50", secondNodeIp: "2001:db8::50" };
  const { lan, host, startDaemon, pollFor } = createNodeOnLan("role: single\n", recorded);
  lan.links.eno1.addresses = ["192.0.2.50/24", "2001:db8::50/64"];
  lan.routes = [...lan.routes, { dev: "eno1", gateway: "fe80::1" }];
  lan.respond = () => [LAN_MACS.router];
  const { gateway } = startDaemon();
  await pollFor(gateway, 60);
  expect(host.calls.filter((call) => call.includes("link ask"))).toHaveLength(1);
  [lan.respond, lan.neighbourState] = [respondFor("192.0.2.1"), neighbourState];
  expect(await pollFor(gateway, seconds)).toEqual(["the gateway fe80::1 no longer responds on eno1"]);
});

test("reads the links again when the routes change, but not for a pod's route", async () => {
  const { host, startDaemon, pollFor } = createNodeOnLan();
  const { gateway } = startDaemon();
  const countReads = async (routes: string): Promise<number> => {
    host.put("/proc/net/route", routes);
    await pollFor(gateway, 20);
    return host.calls.filter((call) => call === "exec ip -j -d addr").length;
  };
  const route = "eno1\t00000000\t010200C0\t0003\t0\t0\t1024\t00000000\t0\t0\t0\n";
  expect(await countReads("")).toBe(1);
  expect(await countReads(route)).toBe(2);
  expect(await countReads(`${route}cali1\t0500F40A\t00000000\t0005\t0\t0\t0\tFFFFFFFF\t0\t0\t0\n`)).toBe(2);
});

const STATIC_NODE = "role: single\nlinks: [{match: eno1, addresses: [192.0.2.50/24], gateway: 192.0.2.1}]\n";

test.each([
  [STATIC_NODE, true],
  ["role: single\n", false],
])(
  "the fix leads to the guide, and to the console's lease only for a static gateway (%#)",
  async (text, offersLease) => {
    const { lan, startDaemon, pollFor, listEvents } = createNodeOnLan(text);
    const { gateway } = startDaemon();
    await pollFor(gateway, 0);
    lan.respond = () => [];
    await pollFor(gateway, 60);
    expect(listEvents().join()).toContain("docs/guides/router-replaced.md");
    expect(listEvents().join().includes("press e")).toBe(offersLease);
  },
);

test("reports the console's lease for as long as it exists", async () => {
  const { host, startDaemon, pollFor } = createNodeOnLan(STATIC_NODE);
  const { gateway } = startDaemon();
  host.put(CONSOLE_LEASE_FILE, "[Match]\nName=eno1\n");
  expect(await pollFor(gateway, 0)).toEqual(["the node waits for the DHCP lease that was added at the console"]);
  await host.files.remove(CONSOLE_LEASE_FILE);
  expect(await pollFor(gateway, 0)).toEqual([]);
});
