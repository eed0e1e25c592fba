import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { prepareSiteAddress } from "./site-address.ts";

const TUNNEL = `{ name: wg0, address: 10.9.0.2/24, generateKey: true, peers: [{ publicKey: "oaz/T6GntS+g8BFaovEUO64kxo89I2d5WO77wRV9RH4=", allowedIPs: [10.9.0.1/32] }]`;
const SINGLE = `role: single\nwireguard: [${TUNNEL} }]\n`;

const link = (ifname: string, local?: string, kind?: string, hasCarrier = true) => ({
  ifname,
  flags: hasCarrier ? ["UP", "LOWER_UP"] : ["UP"],
  linkinfo: { info_kind: kind },
  addr_info: local === undefined ? [] : [{ family: "inet", local, prefixlen: 24, dynamic: kind === undefined }],
});
const [wg0, bmc, cni] = [
  link("wg0", "10.9.0.2", "wireguard"),
  link("usb0", "169.254.1.2"),
  link("cni0", "10.244.0.1", "bridge"),
];

async function run(text: string, linksAt: (ms: number) => readonly object[]) {
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error("no document");
  const host = fakeHost({ programs: { systemctl: () => "" } });
  host.programs.set("ip", ({ argv }) => JSON.stringify(argv.includes("addr") ? linksAt(host.clock.monotonicMs()) : []));
  const messages: string[] = [];
  expect((await prepareSiteAddress(host, document, (message) => messages.push(message))).ok).toBe(true);
  const changes = host.calls.filter((call) => /^exec (?:ip link|systemctl)/.test(call));
  return { messages, changes, endMs: host.clock.monotonicMs() };
}

test("waits for a lease, and does not take a tunnel, a BMC or a CNI for the site's network", async () => {
  const { messages, changes, endMs } = await run(SINGLE, (ms) => [
    link("enp1s0", ms < 600_000 ? undefined : "192.0.2.2", undefined, ms >= 35_000),
    wg0,
    bmc,
    cni,
  ]);
  expect(messages).toEqual([
    "waiting for a carrier on enp1s0",
    "waiting for a DHCP lease on enp1s0",
    "the node has an address; k0s can start",
  ]);
  expect([changes, endMs]).toEqual([[], 600_000]);
});

test("gets a tunnel and a BMC out of the way if k0s would find them first", async () => {
  const { changes } = await run(SINGLE, () => [wg0, bmc, link("enp1s0", "192.0.2.2")]);
  expect(changes).toEqual([
    "exec ip link delete dev wg0",
    "exec systemctl reload systemd-networkd.service",
    "exec ip link set dev usb0 down",
  ]);
});

test("does not wait on a node whose address is its overlay's", async () => {
  const overlay = `role: single\nwireguard: [${TUNNEL}, nodeAddress: true }]\n`;
  expect(await run(overlay, () => [wg0, link("enp1s0")])).toMatchObject({ messages: [], changes: [] });
});
