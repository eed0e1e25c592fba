import { expect, test } from "bun:test";
import { formatNetworkLines } from "../../../api/messages/network.ts";
import type { NetworkAnswer } from "../../../api/network.ts";
import { parseDocument } from "../../../config/load.ts";
import { renderNetworkdFiles } from "../../../render/network.ts";
import { beginOperation } from "../../../state/runner.ts";
import { fakeApi, operatorCaller } from "../../../test/support/fake-api.ts";
import { fakeNetwork } from "../../../test/support/fake-network.ts";
import { markBootstrapped } from "../../../test/support/status-fixture.ts";
import { readLinkFiles } from "../../encryption/record.ts";
import { localAdminIdentity } from "../caller.ts";

const SETTING = { interface: "eno1", address: "192.0.2.10/24" };
const DOCUMENT_FILE = "/etc/systemd/network/40-corium-eno1.network";

async function createNode() {
  const api = await fakeApi({
    files: { "/run/systemd/resolve/resolv.conf": "nameserver 192.0.2.53\n" },
    programs: { resolvectl: () => "Global:\nLink 2 (eno1): 192.0.2.53\n        2001:db8::53\nLink 3 (eno2):\n" },
  });
  const set = (json: object = SETTING, as = localAdminIdentity("console")) =>
    api.call("PUT", "/v1/network/address", { as, json });
  const check = async (as = operatorCaller("readonly")) =>
    formatNetworkLines(JSON.parse((await api.call("GET", "/v1/network?check=true", { as })).text) as NetworkAnswer);
  const addLease = (name = "eno1", as = localAdminIdentity("console")) =>
    api.call("PUT", "/v1/network/lease", { as, json: { interface: name } });
  return { ...api, network: fakeNetwork(api.fake), set, check, addLease };
}

async function createStaticNode(fields = "") {
  const node = await createNode();
  const text = `role: single\n${fields}\nlinks:
    - {match: eno1, addresses: [198.51.100.10/24], gateway: 198.51.100.1}
    - {match: eno2, addresses: [203.0.113.10/24]}\n`;
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error(`invalid document: ${text}`);
  for (const { path, content } of renderNetworkdFiles(document)) node.fake.put(path, content);
  node.network.boot();
  const listOffers = async () =>
    (JSON.parse((await node.call("GET", "/v1/network")).text) as NetworkAnswer).interfaces.map(
      (each) => each.consoleLease,
    );
  return { ...node, listOffers, finishFirstBoot: () => markBootstrapped(node.state, text) };
}

test("lists the site's interfaces, then checks the gateway, DNS, the time and the endpoint", async () => {
  const { state, network, check } = await createNode();
  markBootstrapped(state, "role: controller\ncluster: {endpoint: k8s.example.net}\n");
  network.unplugged = ["eno2"];
  expect(await check()).toEqual([
    "eno1: carrier, MAC 52:54:00:00:00:01",
    "  address 192.0.2.50/24 (dynamic); gateway 192.0.2.1; DNS 192.0.2.53, 2001:db8::53",
    "eno2: no carrier, MAC 52:54:00:00:00:02",
    "  address none; gateway none; DNS none",
    "DNS servers in use: 192.0.2.53",
    "check gateway: ok: 192.0.2.1 responds on eno1",
    expect.stringMatching(/^check dns: failed: no response from DNS server 192.0.2.53;/),
    expect.stringMatching(/^check time: failed: .* not set by NTP;/),
    "check endpoint: failed: k8s.example.net does not resolve; check its DNS record",
  ]);
});

test("remote clients share a check for ten seconds, and the console always gets a new one", async () => {
  const { fake, network, check } = await createNode();
  const before = await check();
  network.routers = [];
  expect(await check()).toEqual(before);
  await fake.clock.sleep(10_000);
  expect((await check()).join()).toContain("gateway: failed");
  network.routers = ["192.0.2.1"];
  expect((await check(localAdminIdentity("console"))).join()).toContain("gateway: ok");
});

test("the console's address is recorded as an event, and in the settings of a locked node", async () => {
  const { set, state, fake } = await createNode();
  expect(await set()).toMatchObject({ status: 200, json: { warnings: [] } });
  expect(state.events.last()[0]?.message).toContain("set the address 192.0.2.10/24 on eno1");
  expect(JSON.stringify(await readLinkFiles(fake))).toContain("Address=192.0.2.10/24");
});

test("refuses a remote admin, invalid input, unreadable interfaces and a change during an installation", async () => {
  const { set, state, fake } = await createNode();
  expect((await set(SETTING, operatorCaller("admin"))).json).toMatchObject({ reason: "console-only" });
  expect((await set({ ...SETTING, dnsServers: ["192.0.2.1\nDHCP=yes"] })).text).toContain("invalid DNS server");
  expect((await set({ ...SETTING, interface: "kube-bridge" })).text).toContain("available interfaces: eno1, eno2");
  for (const field of [{ address: "192.0.2.10" }, { gateway: "198.51.100.1" }, { vlan: 4095 }])
    expect((await set({ ...SETTING, ...field })).status).toBe(400);
  fake.programs.delete("ip");
  expect((await set()).status).toBe(503);
  beginOperation({ host: fake, state, version: "1" }, "install", { kind: "console" });
  expect((await set()).json).toMatchObject({ reason: "busy" });
  expect(fake.paths("/etc/systemd/network")).toEqual([]);
});

test("leaves a document's interface alone, but replaces the links that a reset has kept", async () => {
  const { call, set, state, fake, network } = await createNode();
  const listMarks = async () =>
    (JSON.parse((await call("GET", "/v1/network")).text) as NetworkAnswer).interfaces.map((each) => each.isInDocument);
  fake.put(DOCUMENT_FILE, "[Match]\nName=eno1\n");
  expect((await set()).text).toContain("the node's document configures eno1");
  expect(await listMarks()).toEqual([true, undefined]);
  state.meta.set("held", "1");
  expect(await listMarks()).toEqual([undefined, undefined]);
  expect((await set()).status).toBe(200);
  expect([fake.text(DOCUMENT_FILE), network.addressesOf("eno1")]).toEqual([undefined, [SETTING.address]]);
});

test("a removal fails if it has nothing to remove, and returns a reset node to DHCP", async () => {
  const { call, state, fake } = await createNode();
  const remove = (as = localAdminIdentity("console")) => call("DELETE", "/v1/network/address", { as });
  fake.put(DOCUMENT_FILE, "[Match]\nName=eno1\n");
  expect(await remove()).toMatchObject({ status: 409, text: expect.stringContaining("no address was set") });
  expect(state.events.last()).toEqual([]);
  state.meta.set("held", "1");
  expect((await remove(operatorCaller("admin"))).json).toMatchObject({ reason: "console-only" });
  expect([(await remove()).status, fake.text(DOCUMENT_FILE)]).toEqual([200, undefined]);
});

test("the first boot after a reset accepts an address, but keeps the links of its new document", async () => {
  const { set, state, fake } = await createNode();
  state.meta.set("held", "1");
  state.documents.add({ text: "role: single", atMs: 1, requester: { kind: "console" }, origin: "enroll" });
  beginOperation({ host: fake, state, version: "1" }, "bootstrap", { kind: "console" });
  fake.put(DOCUMENT_FILE, "[Match]\nName=eno1\n");
  expect((await set({ ...SETTING, interface: "eno2" })).status).toBe(200);
  expect(fake.text(DOCUMENT_FILE)).toBeDefined();
});

test("a rehearsal keeps its address, and does not contact the original's endpoint", async () => {
  const { set, addLease, state, check } = await createNode();
  markBootstrapped(state, "role: controller\ncluster: {endpoint: k8s.example.net}\n");
  state.meta.set("restored", JSON.stringify({ rehearsal: { of: {} } }));
  expect((await check()).at(-1)).toStartWith("check endpoint: skipped");
  expect((await set()).json).toMatchObject({ reason: "rehearsal" });
  expect((await addLease()).json).toMatchObject({ reason: "rehearsal" });
});

test("the gateway check names the cable if no interface has a carrier", async () => {
  const { network, check } = await createNode();
  network.unplugged = ["eno1", "eno2"];
  expect((await check()).join()).toContain("gateway: failed: no interface has a carrier");
});

test("shows how often a port has lost its carrier, unless it did so only while it started", async () => {
  const { fake, check } = await createNode();
  fake.put("/sys/class/net/eno1/carrier_down_count", "12\n");
  fake.put("/sys/class/net/eno2/carrier_down_count", "2\n");
  expect((await check()).join()).toMatch(/eno1: carrier \(lost 12 times since the boot\),.*eno2: carrier,/);
});

test("only the console adds a lease, after the first boot and on the link with the default route", async () => {
  const { call, addLease, listOffers, finishFirstBoot, network } = await createStaticNode();
  expect([(await addLease()).status, await listOffers()]).toEqual([409, [undefined, undefined]]);
  finishFirstBoot();
  expect((await addLease("eno1", operatorCaller("admin"))).json).toMatchObject({ reason: "console-only" });
  expect([(await addLease("eno2")).status, await listOffers()]).toEqual([409, ["possible", undefined]]);
  expect((await addLease()).json).toEqual({ address: "192.0.2.50", warnings: [] });
  expect(network.addressesOf("eno1")).toEqual(["198.51.100.10/24", "192.0.2.50/24"]);
  expect(await listOffers()).toEqual(["added", undefined]);
  await call("DELETE", "/v1/network/lease", { as: localAdminIdentity("console") });
  expect(network.addressesOf("eno1")).toEqual(["198.51.100.10/24"]);
});

test("a lease is saved without a DHCP server, and works once there is one", async () => {
  const { addLease, finishFirstBoot, network } = await createStaticNode();
  finishFirstBoot();
  network.lease = undefined;
  expect((await addLease()).json).toEqual({ warnings: [expect.stringContaining("no DHCP server")] });
  network.lease = "192.0.2.50/24";
  expect(network.addressesOf("eno1")).toContain(network.lease);
});

test.each([
  ["api: {enabled: true, listen: [198.51.100.10]}", "api.listen excludes 192.0.2.50"],
  ["api: {enabled: true, allowFrom: [198.51.100.0/24]}", "api.allowFrom may exclude"],
  ["firewall: {operators: [198.51.100.0/24]}", "press f"],
])("warns that %s may keep cctl from the lease", async (fields, warning) => {
  const { addLease, finishFirstBoot } = await createStaticNode(fields);
  finishFirstBoot();
  expect((await addLease()).json).toMatchObject({ warnings: [expect.stringContaining(warning)] });
});
