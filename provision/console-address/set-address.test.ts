import { expect, test } from "bun:test";
import type { StaticAddressBody } from "../../api/network.ts";
import type { Document } from "../../config/document.ts";
import { parseDocument } from "../../config/load.ts";
import { CONSOLE_INTERFACE_FILE, NETWORKD_DIRECTORY, renderNetworkdFiles } from "../../render/network.ts";
import { MachineDied, fakeHost } from "../../test/support/fake-host.ts";
import { FAKE_INTERFACE_MACS, fakeNetwork } from "../../test/support/fake-network.ts";
import { verifyKeptNetworkOrRevert } from "../first-boot/network.ts";
import { lintNodeAddressesKept } from "../network/lint.ts";
import { findNetworkOutage } from "../network/outage.ts";
import { predictNetworkState } from "../network/predict.ts";
import { readNetwork } from "../network/read.ts";
import { describeMissingSiteAddress } from "../network/site.ts";
import { applyConfigPartFiles } from "../parts/change.ts";
import { collectKeptFiles } from "../reset/kept-files.ts";
import { replaceSeedLinkFiles } from "../seed/set-network.ts";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { removeConsoleAddress, setConsoleAddress } from "./set-address.ts";

const PLAIN = { interface: "eno1", address: "192.0.2.10/24", gateway: "192.0.2.1" };
const TAGGED = { ...PLAIN, address: "192.0.2.11/24", vlan: 7 };

function documentWith(fields: string): Document {
  const { document } = parseDocument(`role: single\n${fields}`, { nowMs: 0 });
  if (document === undefined) throw new Error(`invalid document: ${fields}`);
  return document;
}
const WITH_LINKS = documentWith("links: [{match: eno1, addresses: [192.0.2.20/24]}]");

async function machineWith(first: StaticAddressBody) {
  const host = fakeHost({
    files: { "/sys/class/net/eno1/addr_assign_type": "0\n", "/sys/class/net/eno2/addr_assign_type": "1\n" },
  });
  const network = fakeNetwork(host);
  network.lease = undefined;
  const set = (setting: StaticAddressBody) => setConsoleAddress(host, setting, { replacesKeptLinks: false });
  expect(await set(first)).toEqual({ ok: true, value: [] });
  const addresses = () => ["eno1", "eno2", ...network.devices.keys()].flatMap((name) => network.addressesOf(name));
  return { host, network, set, addresses };
}

test.each([
  [PLAIN, TAGGED],
  [TAGGED, PLAIN],
  [TAGGED, { ...PLAIN, vlan: 8 }],
  [TAGGED, { ...PLAIN, vlan: 7 }],
  [PLAIN, { interface: "eno2", address: "192.0.2.12/24" }],
])("a power loss at any point leaves either %j or %j", async (before, after) => {
  const outcomes = new Set<string>();
  for (let count = 1, isDone = false; !isDone; count += 1) {
    const { host, network, set, addresses } = await machineWith(before);
    host.dieAt(count);
    isDone = await set(after).then(
      () => true,
      (error: unknown) => (error instanceof MachineDied ? false : Promise.reject(error)),
    );
    if (isDone) expect(addresses()).toEqual([after.address]);
    host.crash();
    network.boot();
    outcomes.add(addresses().join());
  }
  expect([...outcomes]).toEqual([before.address, after.address]);
});

test("an interface is matched by its MAC address, unless that is random", async () => {
  const { host, set } = await machineWith(PLAIN);
  expect(host.text(CONSOLE_INTERFACE_FILE)).toContain(`PermanentMACAddress=${FAKE_INTERFACE_MACS.eno1}`);
  await set({ ...PLAIN, interface: "eno2" });
  expect(host.text(CONSOLE_INTERFACE_FILE)).toContain("Name=eno2");
});

test("an address is saved without a cable, and works once there is one", async () => {
  const { network, set, addresses } = await machineWith(TAGGED);
  network.unplugged = ["eno1"];
  expect(await set(PLAIN)).toMatchObject({ value: [expect.stringContaining("eno1 has no carrier")] });
  network.unplugged = [];
  expect(addresses()).toEqual([PLAIN.address]);
});

test.each([PLAIN, TAGGED])("%j yields to a document's links, and returns without them", async (setting) => {
  const { host, addresses } = await machineWith(setting);
  const [files, context] = [renderNetworkdFiles(WITH_LINKS), { host, reason: "apply", warn: () => undefined } as const];
  await applyConfigPartFiles(context, files);
  expect(addresses()).toEqual(["192.0.2.20/24"]);
  await applyConfigPartFiles(
    context,
    files.map(({ path }) => ({ path })),
  );
  expect(addresses()).toEqual([setting.address]);
});

test.each([PLAIN, TAGGED])("%j serves a document without links, and an apply may not drop it", async (setting) => {
  const network = await readNetwork((await machineWith(setting)).host);
  if (!network.ok) throw new Error(network.error.message);
  expect(JSON.stringify(predictNetworkState(WITH_LINKS, network.value))).not.toContain("console.7");
  const change = { running: documentWith(""), recorded: {}, network: network.value };
  expect(describeMissingSiteAddress(change.running, network.value)).toBeUndefined();
  expect(lintNodeAddressesKept({ ...change, proposal: WITH_LINKS })).toMatchObject([{ code: "known-address" }]);
  expect(
    lintNodeAddressesKept({
      ...change,
      proposal: documentWith("links: [{match: eno2, addresses: [198.51.100.2/24]}]"),
    }),
  ).toEqual([]);
});

test("the reset of an encrypted system keeps the address, and removing it leaves nothing", async () => {
  const { host, addresses } = await machineWith(TAGGED);
  const kept = await collectKeptFiles(host, nodePaths(), new Uint8Array());
  expect(kept.ok && Object.keys(kept.value).filter((path) => path.includes("console"))).toHaveLength(3);
  await removeConsoleAddress(host, { replacesKeptLinks: false });
  expect([addresses(), host.paths(NETWORKD_DIRECTORY)]).toEqual([[], []]);
});

test("a pulled cable is reported with the name of the port, not that of the VLAN", async () => {
  const network = await readNetwork((await machineWith(TAGGED)).host);
  if (!network.ok) throw new Error(network.error.message);
  const links = network.value.links
    .filter(({ name }) => name !== "eno2")
    .map((link) => ({ ...link, hasCarrier: false }));
  const [document, nodeIp] = [documentWith(""), "192.0.2.11"];
  for (const outage of [
    findNetworkOutage(document, { nodeIp }, links, new Map([[nodeIp, "console.7"]])),
    findNetworkOutage(document, { nodeIp }, links),
    findNetworkOutage(document, {}, links),
  ])
    expect(outage?.cause).toBe("waiting for a carrier on eno1");
});

test("an interface is matched by its name if another one has the same MAC address", async () => {
  const { host, set } = await machineWith(PLAIN);
  const twins = ["eno1", "eno2"].map((ifname) => ({
    ifname,
    address: FAKE_INTERFACE_MACS.eno1,
    flags: [],
    addr_info: [],
  }));
  host.programs.set("ip", ({ argv }) => JSON.stringify(argv.includes("addr") ? twins : []));
  await set(PLAIN);
  expect(host.text(CONSOLE_INTERFACE_FILE)).toContain("Name=eno1");
});

test("warns if another machine has the address, but not if the machine's second port responds", async () => {
  const { host, network, set } = await machineWith(PLAIN);
  network.routers = ["192.0.2.10"];
  expect(await set(PLAIN)).toMatchObject({ value: [expect.stringContaining("also uses 192.0.2.10")] });
  host.programs.set("arping", () => `Unicast reply from 192.0.2.10 [${FAKE_INTERFACE_MACS.eno2}]  1ms\n`);
  expect(await set(PLAIN)).toEqual({ ok: true, value: [] });
});

test("changes nothing if the document's links cannot be read", async () => {
  const { host, addresses } = await machineWith(PLAIN);
  for (const { path, content } of renderNetworkdFiles(WITH_LINKS)) host.put(path, content);
  const files = { ...host.files, readText: async () => fail("EIO", "input/output error") };
  const set = await setConsoleAddress({ ...host, files }, TAGGED, { replacesKeptLinks: false });
  expect([set.ok, addresses()]).toEqual([false, [PLAIN.address]]);
  expect(host.text(CONSOLE_INTERFACE_FILE)).toContain(PLAIN.address);
});

test("a first boot does not wait for a seed's address that the console's has replaced", async () => {
  const { host, addresses } = await machineWith(PLAIN);
  const messages: string[] = [];
  const report = (message: string) => void messages.push(message);
  const path = `${NETWORKD_DIRECTORY}/60-corium-seed-eno1.network`;
  await replaceSeedLinkFiles(
    { host, report, warn: report },
    renderNetworkdFiles(WITH_LINKS).map((file) => ({ ...file, path })),
  );
  expect([messages, addresses()]).toEqual([[], [PLAIN.address]]);
});

test("the links that a reset has kept do not return if an address is set while they are verified", async () => {
  const host = fakeHost();
  const kept = documentWith("links: [{match: eno1, addresses: [198.51.100.2/24], gateway: [198.51.100.1]}]");
  for (const { path, content } of renderNetworkdFiles(kept)) host.put(path, content);
  const network = fakeNetwork(host);
  network.lease = undefined;
  let set: Promise<unknown> | undefined;
  const exec: typeof host.exec = async (command) => {
    if (command.argv[0] === "arping")
      await (set ??= setConsoleAddress(
        host,
        { interface: "eno1", address: PLAIN.address },
        { replacesKeptLinks: true },
      ));
    return host.exec(command);
  };
  await verifyKeptNetworkOrRevert({
    host: { ...host, exec },
    paths: nodePaths(),
    report: () => undefined,
    warn: () => undefined,
  });
  expect(network.addressesOf("eno1")).toEqual([PLAIN.address]);
});
