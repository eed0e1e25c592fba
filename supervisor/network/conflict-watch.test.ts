import { expect, test } from "bun:test";
import { createNodeOnLan, LAN_MACS } from "../../test/support/fake-lan.ts";

const { eno2, printer, router } = LAN_MACS;
const OWN = "192.0.2.50";
const describeConflict = (address: string): readonly string[] => [
  `another device (MAC address ${printer}) has this node's address ${address} on eno1`,
];
/** Like Linux, the device ignores a request that comes from its own address. */
const takeAddress =
  (taken: string) =>
  (address: string, source: string | undefined): readonly string[] =>
    address === taken && source !== taken ? [printer] : [];

test("names the address and the other device, after a grace period, and reports the end", async () => {
  const { lan, startDaemon, pollFor, listEvents } = createNodeOnLan();
  const { addressConflict } = startDaemon();
  expect(await pollFor(addressConflict, 60)).toEqual([]);
  lan.respond = takeAddress(OWN);
  expect(await pollFor(addressConflict, 20)).toEqual([]);
  expect(await pollFor(addressConflict, 20)).toEqual(describeConflict(OWN));
  lan.respond = () => [];
  expect(await pollFor(addressConflict, 0)).toEqual([]);
  expect(listEvents()).toEqual([expect.stringContaining(printer), `the conflict for address ${OWN} has ended`]);
});

test("checks a recorded IPv6 address, which takes a large program, only twice an hour", async () => {
  const { lan, host, startDaemon, pollFor } = createNodeOnLan("role: single\n", { secondNodeIp: "2001:db8:0::50" });
  lan.links.eno1.addresses = [`${OWN}/24`, "2001:db8::50/64"];
  const { addressConflict } = startDaemon();
  await pollFor(addressConflict, 60);
  expect(host.calls.filter((call) => call.includes("link ask"))).toHaveLength(1);
  lan.respond = takeAddress("2001:db8::50");
  await host.clock.sleep(1_800_000);
  expect(await pollFor(addressConflict, 60)).toEqual(describeConflict("2001:db8::50"));
});

test.each([
  ["is no conflict", ["192.0.2.51/24"], [], []],
  ["is no conflict without an address of its own", [], [], []],
  ["does not hide another device", ["192.0.2.51/24"], [printer], describeConflict(OWN)],
])("a second interface on the same LAN %s", async (_, addresses, others, expected) => {
  const { lan, startDaemon, pollFor } = createNodeOnLan();
  const { addressConflict } = startDaemon();
  await pollFor(addressConflict, 0);
  lan.links["eno2"] = { mac: eno2, addresses };
  lan.respond = (address, source) => (address === OWN ? [...(source === undefined ? [eno2] : []), ...others] : []);
  expect(await pollFor(addressConflict, 60)).toEqual(expected);
});

test.each([
  ["every address of the subnet", "/24", (address: string) => address !== "192.0.2.1"],
  ["every address, on a link without a subnet", "/32", (address: string) => address !== "192.0.2.1"],
  ["the gateway and the leased addresses", "/24", (address: string) => ["192.0.2.1", OWN].includes(address)],
])("a proxy that responds for %s is no conflict, and is tested only once", async (_, prefix, responds) => {
  const { lan, host, startDaemon, pollFor } = createNodeOnLan();
  lan.links.eno1.addresses = [`${OWN}${prefix}`];
  lan.respond = (address) => (responds(address) ? [router] : []);
  expect(await pollFor(startDaemon().addressConflict, 60)).toEqual([]);
  expect(host.calls.filter((call) => call.endsWith("eno1 192.0.2.1"))).toHaveLength(1);
});

test("devices at the neighbouring addresses do not hide a conflict", async () => {
  const { lan, startDaemon, pollFor } = createNodeOnLan();
  lan.respond = (address) => [address === OWN ? printer : router];
  expect(await pollFor(startDaemon().addressConflict, 60)).toEqual(describeConflict(OWN));
});

test("ignores the virtual IP, a load balancer's address and the overlay's", async () => {
  const ha = "ha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: s3gm3nt1}";
  const text = `role: controller\ncluster: {endpoint: 192.0.2.100}\n${ha}\n`;
  const { lan, host, startDaemon, pollFor } = createNodeOnLan(text, { nodeIp: "10.9.0.1" });
  lan.links.eno1.addresses = ["192.0.2.100/24", `${OWN}/24`, "192.0.2.200/32"];
  lan.links["wg0"] = { mac: "", kind: "wireguard", addresses: ["10.9.0.1/24"] };
  await pollFor(startDaemon().addressConflict, 0);
  expect(host.calls.filter((call) => call.includes("arping"))).toEqual([`exec arping -D -c 2 -w 3 -I eno1 ${OWN}`]);
});

test("an address that the node has given up may go to another device", async () => {
  const { lan, startDaemon, pollFor } = createNodeOnLan();
  const { addressConflict } = startDaemon();
  await pollFor(addressConflict, 0);
  lan.links.eno1.addresses = ["192.0.2.77/24"];
  lan.respond = takeAddress(OWN);
  expect(await pollFor(addressConflict, 60)).toEqual([]);
});
