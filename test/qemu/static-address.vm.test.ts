// budget: 3600 s
/** Brings a machine into service with only a serial line, on a network without DHCP. */
import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NetworkAnswer } from "../../api/network.ts";
import { cctlPath, createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { startVm } from "../../sandbox/qemu/vm.ts";
import { LAN_ROUTER_ADDRESS, createTestLan } from "../netboot/lan.ts";
import { createRawImage } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { createConsoleTypist } from "./harness/typist.ts";

/** This timeout only catches hangs. */
const LIMIT_MS = 600_000;
const ADDRESS = "192.0.2.10";
const MAIN_LINK = { match: "52:54:00:12:34:56", addresses: [`${ADDRESS}/24`], gateway: ["192.0.2.9"] };

const image = await getTestImage();
const lan = await createTestLan();
await lan.addHost(LAN_ROUTER_ADDRESS);
const operator = await createTestCctlUser({ command: [...lan.laptop, cctlPath] });
const machine = {
  memoryMiB: 1536,
  shell: false,
  disks: [{ serial: "system", path: createRawImage(join(lan.directory, "system.raw"), 8192), bootIndex: 1 }],
  tap: { ...(await lan.addTap()), hasIpxeRom: false },
};
let vm = await startVm({ ...machine, name: "static-address", media: [{ path: image.iso, bootIndex: 2 }] });
afterAll(async () => {
  await vm.stop();
  operator.dispose();
  await lan.close();
});

const type = (line: string, expected: RegExp) => createConsoleTypist(vm, LIMIT_MS)(line, expected);

/** Returns the dialogue's closing message. */
async function setAddress(address: string, vlan = "-", mac?: string): Promise<string> {
  const list = mac && (await type("e", new RegExp(`(\\d) .*MAC ${mac}[^]*type its number`)));
  await type(list?.[1] ?? "e", /address, such as/);
  await type(address.includes("/") ? address : `${address}/24`, /gateway, or/);
  await type(LAN_ROUTER_ADDRESS, /DNS servers, or/);
  await type(LAN_ROUTER_ADDRESS, /VLAN ID, or/);
  const [, name = ""] = await type(vlan, /type: (\S+)\n/);
  return (await type(name, /sending the request\s+([^]*?)\s+Corium [^]*keys: /))[1] ?? "";
}

const SAVED = "the address is saved\npress n on the status screen to check the network";

async function applyLinks(...links: readonly object[]): Promise<void> {
  writeFileSync(join(operator.directory, "links.yaml"), `role: single\nlinks: ${JSON.stringify(links)}\n`);
  await operator.must(["apply", "shop", "--file", "links.yaml", "--confirm-within", "10m", "--yes"], LIMIT_MS);
}

async function readInterfaces(): Promise<NetworkAnswer["interfaces"]> {
  const json = await operator.must(["status", "shop", "--network", "--output", "json"]);
  return (JSON.parse(json) as NetworkAnswer).interfaces;
}

test(
  "the live system reports the missing lease, and keeps an address on a VLAN across its installation",
  async () => {
    await vm.console.expect(/health: pending: no DHCP lease on enp/, LIMIT_MS);
    expect(await setAddress("192.0.2.77", "7")).toBe(SAVED);
    await type("i", /number of the disk to install on/);
    await type("1", /type: system\n/);
    await type("system", /installation started/);
    await vm.console.expect(/reboot: Restarting system/, LIMIT_MS);
    await vm.console.expect(/claim with: cctl enroll 192\.0\.2\.77 /, LIMIT_MS);
    const [network] = await type("n", /network:[^]*check endpoint/);
    expect(network).toContain("check gateway: failed: 192.0.2.1 does not respond on console.7");
  },
  2 * LIMIT_MS,
);

test(
  "the installed system takes another address, and warns if it is in use",
  async () => {
    await lan.addHost("192.0.2.9", "02:00:00:00:00:09");
    expect(await setAddress("192.0.2.9")).toContain("another machine (02:00:00:00:00:09) also uses 192.0.2.9");
    expect(await setAddress(ADDRESS)).toBe(SAVED);
    const [network] = await type("n", /network:[^]*check endpoint/);
    expect(network.match(/ {2}address .*/g)).toEqual([
      "  address 192.0.2.10/24 (static); gateway 192.0.2.1; DNS 192.0.2.1",
    ]);
    expect(network).toContain("check gateway: ok");
    expect(network).toContain("check dns: failed: no response from DNS server 192.0.2.1");
  },
  LIMIT_MS,
);

test(
  "after a power loss, the node is claimed and enters service on a renamed interface with a late carrier",
  async () => {
    const [, oldName] = await type("", /address: (\S+) /);
    await vm.kill();
    await vm.stop();
    // Another disk moves the network adapter to the next PCI slot.
    const disks = [...machine.disks, { serial: "spare", sizeMiB: 64 }];
    vm = await startVm({ ...machine, name: "static-address-again", disks });
    await vm.setLink(false);
    await vm.console.expect(/health: \w+: no cable in enp/, LIMIT_MS);
    await vm.setLink(true);
    await operator.enroll({ console: vm.console, address: ADDRESS }, "shop", LIMIT_MS, "role: single\n");
    await operator.waitInService("shop", LIMIT_MS);
    await vm.console.expect(/health: healthy\n/, LIMIT_MS);
    const interfaces = await readInterfaces();
    expect(interfaces).toMatchObject([{ addresses: [{ address: `${ADDRESS}/24` }], gateways: [LAN_ROUTER_ADDRESS] }]);
    expect(interfaces[0]?.name).not.toBe(oldName);
    expect((await type("n", /check endpoint: .*\n/))[0]).toContain(": ok: ");
    await type("l", /recent warnings[^]*\d\d:\d\d:\d\d \S+: /);
  },
  2 * LIMIT_MS,
);

test(
  "a document's links take the interface over, and the console then refuses to change it",
  async () => {
    await applyLinks(MAIN_LINK);
    await operator.must(["confirm", "shop"], LIMIT_MS);
    expect(await readInterfaces()).toMatchObject([{ gateways: ["192.0.2.9"], dnsServers: [] }]);
    const [dialogue] = await type("e", /[^]*type dhcp to remove/);
    expect(dialogue).toContain("the node's document configures enp");
    await type("192.0.2.11/24", /the node's document configures enp[^]*type dhcp to remove/);
  },
  LIMIT_MS,
);

test(
  "a document's VLAN replaces the console's, which returns when that change is rolled back",
  async () => {
    await vm.kill();
    await vm.stop();
    const mac = "52:54:00:00:00:02";
    // A port that is alone on QEMU's hub cannot send, and the kernel then writes warnings to the console.
    vm = await startVm({ ...machine, name: "static-address-vlan", extraNicMacs: [mac, "52:54:00:00:00:03"] });
    await vm.console.expect(/health: healthy\n/, LIMIT_MS);
    expect(await setAddress("198.51.100.7/32", "7", mac)).toBe(SAVED);
    const readVlans = async () => (await readInterfaces()).filter(({ kind }) => kind === "vlan");
    await applyLinks(
      MAIN_LINK,
      { match: mac },
      { name: "tills", vlan: { link: mac, id: 7 }, addresses: ["198.51.100.8/24"] },
    );
    expect(await readVlans()).toMatchObject([{ name: "tills", addresses: [{ address: "198.51.100.8/24" }] }]);
    await operator.must(["cancel", "shop", "--yes"], LIMIT_MS);
    expect(await readVlans()).toMatchObject([{ name: "console.7", addresses: [{ address: "198.51.100.7/32" }] }]);
  },
  LIMIT_MS,
);
