/** Tests changes to `links`, `dns` and `time` on a bootstrapped node. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import { setConsoleAddress } from "../provision/console-address/set-address.ts";
import { RESOLVED_CONFIG_FILE, TIMESYNCD_CONFIG_FILE, waitForTimeSyncDropInPath } from "../render/network.ts";
import { FAKE_INTERFACE_MACS, fakeNetwork } from "../test/support/fake-network.ts";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../test/support/apply-test-node.ts";
import { recoverInterruptedApplies } from "./recover.ts";
import type { ApplyOutcome } from "./service/model.ts";
import { handleApplyRequest } from "./service/serve.ts";
import { confirmOrCancelApply } from "./waiting.ts";

setDefaultTimeout(60_000);
afterEach(cleanUpApplyTestNodes);

const documentWith = (fields: string): string => `role: single\nnode: {name: n1}\n${fields}\n`;
const PRIMARY_LINK = "{match: eno1, addresses: [192.0.2.10/24], gateway: 192.0.2.1}";
const linksWithBondAndVlan = (mode: string, id: number): string =>
  `links: [${PRIMARY_LINK}, {name: bond0, bond: {members: [eno2], mode: ${mode}}},
    {name: v, vlan: {link: bond0, id: ${id}}, addresses: [198.51.100.2/24]}]`;

function nodeWith(fields: string, addresses: RecordedNodeIps = { nodeIp: "192.0.2.10" }) {
  const service = createApplyTestNode(documentWith(fields));
  const { fake, dependencies } = service;
  const baseline = service.state().baseline.get();
  if (baseline !== undefined) service.state().baseline.set({ ...baseline, addresses });
  Object.assign(dependencies, { holdFor: () => new Promise(() => undefined), lastConnection: () => 1 });
  const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false } as const;
  const post = (next: string, more: object = { confirmWithinMs: 60_000 }) =>
    handleApplyRequest(dependencies, { ...request, text: documentWith(next), ...more });
  const tell = (outcome: ApplyOutcome, word: "confirm" | "take-back") => {
    expect(outcome).toMatchObject({ answer: { status: "awaiting-confirmation" } });
    const id = outcome.kind === "answer" ? (outcome.answer.operation ?? "") : "";
    return confirmOrCancelApply(dependencies, id, { word, decidedBy: { connection: 2, isFromNewCa: false } });
  };
  return { service, fake, network: fakeNetwork(fake), post, tell };
}

test("a change to links needs confirmation", async () => {
  const { post } = nodeWith(`links: [${PRIMARY_LINK}]`);
  expect(await post(linksWithBondAndVlan("802.3ad", 7), {})).toMatchObject({ body: { reason: "needs-confirmation" } });
});

test("applies and rolls back a new bond mode and VLAN ID, and deletes removed devices", async () => {
  const { post, tell, network } = nodeWith(linksWithBondAndVlan("802.3ad", 7));
  const settings = () => [...network.devices.values()].join("").match(/Mode=.*|Id=.*/g);
  const changed = await post(linksWithBondAndVlan("balance-xor", 8));
  expect(settings()).toEqual(["Mode=balance-xor", "Id=8"]);
  await tell(changed, "take-back");
  expect(settings()).toEqual(["Mode=802.3ad", "Id=7"]);
  await tell(await post(`links: [${PRIMARY_LINK}]`), "confirm");
  expect([...network.devices.keys()]).toEqual([]);
});

test.each([{}, { vlan: 7 }])("a rollback returns to the address that was set at the console (%j)", async (tag) => {
  const { post, tell, network, fake } = nodeWith("");
  network.lease = undefined;
  const setting = { interface: "eno1", address: "192.0.2.10/24", gateway: "192.0.2.1", ...tag };
  await setConsoleAddress(fake, setting, { replacesKeptLinks: false });
  const listHolders = () => ["eno1", ...network.devices.keys()].filter((name) => network.addressesOf(name).length > 0);
  const before = listHolders();
  const changed = await post(
    "links: [{match: eno1}, {name: v, vlan: {link: eno1, id: 7}, addresses: [192.0.2.10/24], gateway: 192.0.2.1}]",
  );
  expect(listHolders()).toEqual(["v"]);
  await tell(changed, "take-back");
  expect([listHolders(), before.flatMap((name) => network.addressesOf(name))]).toEqual([before, [setting.address]]);
});

test("also rewrites the parent links' files, without which networkd would not recreate a VLAN or fill a bond", async () => {
  const outcome = await nodeWith(linksWithBondAndVlan("802.3ad", 7)).post(linksWithBondAndVlan("balance-xor", 8));
  const names = outcome.kind === "answer" ? outcome.answer.files.map(({ path }) => path.split("corium-")[1]) : [];
  expect(names).toEqual(["bond0.netdev", "bond0.network", "eno2.network", "v.netdev"]);
});

test("recreates a bond and has its members rejoin when its options change, and on a rollback", async () => {
  const { post, tell, network } = nodeWith(linksWithBondAndVlan("802.3ad", 7));
  const options = () => network.devices.get("bond0")?.match(/LACP.*|TransmitHash.*/g) ?? [];
  const changed = await post(linksWithBondAndVlan("802.3ad, lacpRate: fast, transmitHashPolicy: layer3+4", 7));
  const names = changed.kind === "answer" ? changed.answer.files.map(({ path }) => path.split("corium-")[1]) : [];
  expect(names).toEqual(["bond0.netdev", "eno2.network"]);
  expect(options()).toEqual(["LACPTransmitRate=fast", "TransmitHashPolicy=layer3+4"]);
  await tell(changed, "take-back");
  expect(options()).toEqual([]);
  expect(network.devices.get("bond0")).toContain("Mode=802.3ad");
});

test("one apply adds a VLAN and its sysctl, which later returns to the default of new interfaces", async () => {
  const { post, tell, fake, network } = nodeWith(`links: [${PRIMARY_LINK}]`);
  const path = "/proc/sys/net/ipv4/conf/eno1.7/rp_filter";
  fake.put("/proc/sys/net/ipv4/conf/default/rp_filter", "2");
  fake.programs.set("tee", ({ argv, stdin }) => {
    if (argv[1] !== path || !network.devices.has("eno1.7")) return { exitCode: 1, stderr: "No such file or directory" };
    fake.put(path, typeof stdin === "string" ? stdin : "");
    return "";
  });
  const links = `links: [${PRIMARY_LINK}, {name: eno1.7, vlan: {link: eno1, id: 7}}]`;
  const withSysctl = (link: string) => ({
    text: `role: single\nnode: {name: n1, sysctls: {net/ipv4/conf/${link}/rp_filter: 0}}\n${links}`,
    confirmWithinMs: 60_000,
  });
  expect(await post("", withSysctl("eno1.8"))).toMatchObject({
    body: { reason: "rolled-back", error: expect.stringContaining("does not exist") },
  });
  expect(await post("", { ...withSysctl("eno1.7"), isDryRun: true })).toMatchObject({ answer: { status: "planned" } });
  await tell(await post("", withSysctl("eno1.7")), "confirm");
  expect(fake.text(path)).toBe("0\n");
  await tell(await post(links), "confirm");
  expect(fake.text(path)).toBe("2\n");
});

test("recreates a changed bridge and has its members rejoin, also on a rollback, and deletes a removed one", async () => {
  const bridged = (isStpOn: boolean): string => `links: [${PRIMARY_LINK}, {name: v, vlan: {link: eno1, id: 7}},
    {name: br0, bridge: {members: [eno2, v], stp: ${isStpOn}}}]`;
  const { post, tell, network } = nodeWith(bridged(false));
  const changed = await post(bridged(true));
  const names = changed.kind === "answer" ? changed.answer.files.map(({ path }) => path.split("corium-")[1]) : [];
  expect(names).toEqual(["br0.netdev", "eno2.network", "v.network"]);
  expect(network.devices.get("br0")).toContain("STP=yes");
  await tell(changed, "take-back");
  expect(network.devices.get("br0")).toContain("STP=no");
  await tell(await post(`links: [${PRIMARY_LINK}]`), "confirm");
  expect([...network.devices.keys()]).toEqual([]);
});

test("a rollback restores the MTU", async () => {
  const { post, tell, network } = nodeWith(`links: [${PRIMARY_LINK}]`);
  const changed = await post(`links: [${PRIMARY_LINK}, {match: "${FAKE_INTERFACE_MACS.eno2}", mtu: 9000}]`);
  expect(network.mtus.get("eno2")).toBe(9000);
  await tell(changed, "take-back");
  expect(network.mtus.get("eno2")).toBe(1500);
});

test("rolls back immediately if a link does not come up, unless it is optional", async () => {
  const { post, network } = nodeWith(`links: [${PRIMARY_LINK}]`);
  network.unplugged = ["eno2"];
  const second = "match: eno2, addresses: [198.51.100.2/24]";
  expect(await post(`links: [${PRIMARY_LINK}, {${second}}]`)).toMatchObject({
    body: { reason: "rolled-back", error: expect.stringContaining("eno2 has no carrier") },
  });
  expect(await post(`links: [${PRIMARY_LINK}, {${second}, optional: true}]`)).toMatchObject({ kind: "answer" });
});

test("removes unconfirmed links after a power loss, even though networkd started with them", async () => {
  const { post, network, fake, service } = nodeWith(`links: [${PRIMARY_LINK}]`);
  await post(linksWithBondAndVlan("802.3ad", 7));
  fake.boot();
  network.boot();
  expect([...network.devices.keys()]).toEqual(["bond0", "v"]);
  fake.put("/etc/systemd/system/systemd-networkd.service", "");
  await fake.systemd.start("systemd-networkd.service");
  expect((await recoverInterruptedApplies(service.reopen("next boot"))).ok).toBe(true);
  expect([[...network.devices.keys()], network.addressesOf("eno1")]).toEqual([[], ["192.0.2.10/24"]]);
});

const LEASED = { nodeIp: "192.0.2.50" };
const OTHER_GATEWAY = "links: [{match: eno2, addresses: [198.51.100.2/24], gateway: 198.51.100.1}]";

test.each([
  [
    "another address",
    `links: [${PRIMARY_LINK}]`,
    "links: [{match: eno1, addresses: [192.0.2.11/24]}]",
    undefined,
    "known-address",
  ],
  ["no links at all", `links: [${PRIMARY_LINK}]`, "", undefined, "known-address"],
  [
    "an interface with a DHCP lease as a bond member",
    "",
    "links: [{name: b, bond: {members: [eno1]}, dhcp4: true}]",
    LEASED,
    "known-address",
  ],
  ["another address than k0s chose", "", `links: [${PRIMARY_LINK}]`, {}, "known-address"],
  ["a gateway that makes k0s choose another address", "", OTHER_GATEWAY, {}, "known-address"],
  ["an interface that does not exist", "", "links: [{match: eno9}]", LEASED, "no-card"],
  [
    "one interface matched by both name and MAC",
    "",
    `links: [{match: eno2}, {match: "${FAKE_INTERFACE_MACS.eno2}"}]`,
    LEASED,
    "link-taken",
  ],
  ["the name of k0s's bridge", "", "links: [{name: kube-bridge, bond: {members: [eno2]}}]", LEASED, "link-taken"],
])("refuses and changes nothing: %s", async (_, before, after, addresses, code) => {
  const { post, fake } = nodeWith(before, addresses);
  expect(await post(after)).toMatchObject({ status: 400, body: { problems: [{ code }] } });
  expect(fake.calls.filter((call) => /files\.(?:write|remove)|reload/.test(call))).toEqual([]);
});

test.each([
  ["the lease as a fixed address", "links: [{match: eno1, addresses: [192.0.2.50/24]}]"],
  ["the lease on a bond", "links: [{name: b, bond: {members: [eno1]}, addresses: [192.0.2.50/24]}]"],
  ["a second address beside the lease", "links: [{match: eno1, dhcp4: true, addresses: [198.51.100.2/24]}]"],
  ["a gateway on another interface", OTHER_GATEWAY],
])("accepts links that keep the recorded address: %s", async (_, after) => {
  expect(await nodeWith("", LEASED).post(after)).toMatchObject({ answer: { status: "awaiting-confirmation" } });
});

test("equivalent spellings are no change", async () => {
  const { post } = nodeWith(`links:
  - {name: b, bond: {members: [eno1, "52:54:00:00:00:0a"]}, addresses: ["2001:db8::a/64"], gateway: "2001:db8::1"}
  - {match: eno2, routes: [{to: 198.51.100.0/24}]}
dns: {search: [example.net]}`);
  const outcome = await post(`links:
  - {match: eno2, dhcp4: false, addresses: [], routes: [{to: 198.51.100.7/24, metric: 100}]}
  - name: b
    bond: {members: ["52:54:00:00:00:0A", eno1], mode: active-backup}
    addresses: ["2001:DB8:0::A/64"]
    gateway: ["2001:db8:0:0::1"]
dns: {search: [Example.NET], servers: []}
time: {wait: false}`);
  expect(outcome).toMatchObject({ answer: { status: "unchanged" } });
});

test("dns and time need no confirmation, leave the links alone, survive a boot and can be removed", async () => {
  const { post, fake } = nodeWith("");
  await post(
    "dns: {servers: [192.0.2.53], search: [a.example]}\ntime: {servers: [192.0.2.1, b.example], wait: true}",
    {},
  );
  expect(fake.calls.filter((call) => call.startsWith("exec systemctl"))).toEqual([
    "exec systemctl try-restart systemd-resolved.service",
    "exec systemctl try-restart systemd-timesyncd.service",
  ]);
  fake.boot();
  const texts = () =>
    [RESOLVED_CONFIG_FILE, TIMESYNCD_CONFIG_FILE, waitForTimeSyncDropInPath("k0scontroller")].map((path) =>
      fake.text(path),
    );
  expect(texts()).toEqual([
    expect.stringContaining("DNS=192.0.2.53\nDomains=a.example ~.\n"),
    expect.stringContaining("NTP=\nNTP=192.0.2.1 b.example\n"),
    expect.stringContaining("After=corium-time.service"),
  ]);
  await post("", {});
  expect(texts()).toEqual([undefined, undefined, undefined]);
});
