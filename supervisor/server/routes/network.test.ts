import { expect, test } from "bun:test";
import { formatNetworkLines } from "../../../api/messages/network.ts";
import type { NetworkAnswer } from "../../../api/network.ts";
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
  return { ...api, network: fakeNetwork(api.fake), set, check };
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
  const { set, state, check } = await createNode();
  markBootstrapped(state, "role: controller\ncluster: {endpoint: k8s.example.net}\n");
  state.meta.set("restored", JSON.stringify({ rehearsal: { of: {} } }));
  expect((await check()).at(-1)).toStartWith("check endpoint: skipped");
  expect((await set()).json).toMatchObject({ reason: "rehearsal" });
});

test("the gateway check names the cable if no interface has a carrier", async () => {
  const { network, check } = await createNode();
  network.unplugged = ["eno1", "eno2"];
  expect((await check()).join()).toContain("gateway: failed: no interface has a carrier");
});
