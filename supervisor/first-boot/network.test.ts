/** Tests how first boot applies the document's network configuration. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { RESOLVED_CONFIG_FILE, renderNetworkdFiles } from "../../render/network.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { FAKE_INTERFACE_MACS, fakeNetwork } from "../../test/support/fake-network.ts";
import { K0S_CONFIG_PATH } from "../../k0s/paths.ts";
import { linksYamlForAddress } from "../../test/support/moving-node.ts";
import { withTimeline } from "../../test/support/timeline.ts";
import {
  firstBootPaths,
  powerOnFirstBootMachine,
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { runBootstrap } from "./bootstrap.ts";
import { inspectAndPlanBootstrap } from "./inspect.ts";
import { AWAITING_CLAIM_MESSAGE } from "./load-document.ts";

setDefaultTimeout(120_000);

const SYNCED = "/run/systemd/timesync/synchronized";
const bonded = (gateway: string): string => `role: single
links: [{name: bond0, bond: {members: [eno1, eno2]}, addresses: [192.0.2.10/24], gateway: ${gateway}}]
`;

function createSite(document: string) {
  const node = createFirstBootMachine(document);
  const network = fakeNetwork(node.host);
  const outcome = () => ({
    recorded: node.state.baseline.get()?.addresses.nodeIp,
    devices: [...network.devices.keys()],
    keptFiles: node.host.paths("/var/lib/corium/etc/systemd/network").length,
  });
  /** Returns services that call `act` whenever first boot reports that it is waiting. */
  const whenWaiting = (act: (message: string) => void) => {
    const bootServices = createFakeBootstrapServices(node);
    const emit: typeof bootServices.reporter.emit = (status) => {
      bootServices.reporter.emit(status);
      if (status.state === "waiting") act(status.message ?? "");
    };
    return { ...bootServices, reporter: { ...bootServices.reporter, emit } };
  };
  return { of: node, network, outcome, whenWaiting };
}

const IN_SERVICE = { recorded: "192.0.2.10", devices: ["bond0"], keptFiles: 4 };
const ROLLED_BACK = { recorded: undefined, devices: [], keptFiles: 0 };

test("records the document's address rather than the DHCP lease it booted with", async () => {
  const { of: node, outcome } = createSite(bonded("192.0.2.1"));
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(outcome()).toEqual(IN_SERVICE);
});

test("rolls back and reports a wrong gateway, then continues with a corrected document", async () => {
  const { of: node, network, outcome } = createSite(bonded("192.0.2.99"));
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
  expect(readFakeBootstrapStatus(node)?.error?.[0]).toContain(
    "were rolled back: gateway 192.0.2.99 does not respond on bond0",
  );
  expect([outcome(), network.addressesOf("eno1")]).toEqual([ROLLED_BACK, ["192.0.2.50/24"]]);
  node.host.put(firstBootPaths.config, bonded("192.0.2.1"));
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(outcome()).toEqual(IN_SERVICE);
});

test("only warns about an unresponsive gateway if there is no DHCP lease to roll back to", async () => {
  const { of: node, network, outcome } = createSite(`${bonded("192.0.2.99")}\nkubernetes: {encryptSecrets: false}`);
  network.lease = undefined;
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect([outcome(), readFakeBootstrapStatus(node)?.warnings]).toEqual([
    IN_SERVICE,
    [expect.stringContaining("no DNS server is set"), expect.stringContaining("192.0.2.99")],
  ]);
});

test.each([
  ["192.0.2.50/24", "; using the boot-time network settings until the next try", ROLLED_BACK.keptFiles],
  [undefined, "", IN_SERVICE.keptFiles],
])(
  "waits for a link without carrier when booted with lease %p, and then enters service",
  async (lease, suffix, keptFiles) => {
    const { network, outcome, whenWaiting } = createSite(bonded("192.0.2.1"));
    Object.assign(network, { lease, unplugged: ["bond0"] });
    const seen: unknown[] = [];
    const bootServices = whenWaiting((message) => {
      if (network.unplugged.length > 0) seen.push([message, outcome().keptFiles]);
      network.unplugged = [];
    });
    expect(await runBootstrap(bootServices)).toBe(0);
    expect(seen).toEqual([[`waiting for the document's links: bond0 has no carrier${suffix}`, keptFiles]]);
    expect(outcome()).toEqual(IN_SERVICE);
  },
);

test.each([
  ["carrier", { unplugged: ["eno1"] }],
  ["router", { routers: [] }],
])("does not blame the links for a %s that arrives while the boot network is tried", async (_, before) => {
  const { of: node, network, outcome } = createSite(`role: single\n${linksYamlForAddress("192.0.2.10")}`);
  Object.assign(network, before);
  const host = withTimeline(node.host, [
    [125, () => Object.assign(network, { unplugged: [], routers: ["192.0.2.1"] })],
  ]);
  expect(await runBootstrap(createFakeBootstrapServices({ ...node, host }))).toBe(0);
  expect(outcome().recorded).toBe("192.0.2.10");
});

test("rolls back a wrong gateway also if the carrier is late", async () => {
  const { of: node, network, outcome } = createSite(bonded("192.0.2.99"));
  network.unplugged = ["bond0", "eno1"];
  const host = withTimeline(node.host, [[200, () => (network.unplugged = [])]]);
  expect(await runBootstrap(createFakeBootstrapServices({ ...node, host }))).toBe(1);
  expect(outcome()).toEqual(ROLLED_BACK);
});

const HA = (vip: string, more = ""): string =>
  `role: controller\ncluster: {endpoint: ${vip}}\nha: {enabled: true, virtualIP: ${vip}/24, authPass: secret12${more}}\n`;

test.each([
  [
    "role: single\nlinks: [{match: eth0, dhcp4: true}]\n",
    "waiting for the document's links: network interface 'eth0' was not found on this machine; available interfaces: eno1 (52:54:00:00:00:01), eno2 (52:54:00:00:00:02)",
  ],
  [
    "role: single\nnode: {addresses: [203.0.113.0/24]}\n",
    "waiting for an address in 203.0.113.0/24 (node.addresses); eno1 has 192.0.2.50/24, eno2 has no address",
  ],
  [
    HA("203.0.113.9"),
    "waiting for an address in the subnet of the virtual IP 203.0.113.9/24; eno1 has 192.0.2.50/24, eno2 has no address",
  ],
  [
    HA("192.0.2.9", ", interface: eth7"),
    "waiting for network interface eth7 (ha.interface); eno1 has 192.0.2.50/24, eno2 has no address",
  ],
])("waits without a limit for what %p requires, and takes a corrected document", async (document, expected) => {
  const { of: node, outcome, whenWaiting } = createSite(document);
  const messages: string[] = [];
  const bootServices = whenWaiting((message) => {
    if (messages.push(message) === 700) node.host.put(firstBootPaths.config, "role: single\n");
  });
  expect(await runBootstrap(bootServices)).toBe(0);
  expect(new Set(messages.slice(0, 700))).toEqual(new Set([expected]));
  expect(outcome()).toEqual(ROLLED_BACK);
});

test.each([
  ["a port without a cable", { unplugged: ["eno2"] }, "waiting up to 45 s for a carrier on eno2"],
  ["a port without DHCP", {}, "waiting up to 90 s for a DHCP lease on eno2"],
  ["no gateway", { secondLease: "198.51.100.7/24", hasNoGateway: true }, "waiting up to 90 s for a default route"],
])("enters service after a stated deadline at a site with %s", async (_, site, expected) => {
  const { network, whenWaiting } = createSite("role: single\n");
  Object.assign(network, site);
  const messages = new Set<string>();
  expect(await runBootstrap(whenWaiting((message) => messages.add(message)))).toBe(0);
  expect([...messages]).toEqual([expected]);
});

test("records the site's address on a machine with a BMC, so that k0s cannot choose the BMC's", async () => {
  const { of: node, network, outcome } = createSite("role: single\n");
  network.bmcLease = "169.254.1.2/16";
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(outcome().recorded).toBe("192.0.2.50");
});

test("gives k0s the interface in the virtual IP's subnet, whichever has the default route", async () => {
  const { of: node, network, outcome } = createSite(HA("192.0.2.9"));
  network.secondLease = "198.51.100.7/24";
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect([outcome().recorded, node.state.baseline.get()?.vrrpInterface]).toEqual([
    "192.0.2.50",
    FAKE_INTERFACE_MACS.eno1,
  ]);
  expect(node.host.text(K0S_CONFIG_PATH)).toContain(`interface: "${FAKE_INTERFACE_MACS.eno1}"`);
});

test("keeps the links up while waiting to be claimed, and removes them for a document without links", async () => {
  const {
    of: node,
    network,
    outcome,
    whenWaiting,
  } = createSite(`${bonded("192.0.2.1")}api: {enabled: true}\ndns: {search: [a.example]}`);
  const seen: unknown[] = [];
  const bootServices = whenWaiting((message) => {
    if (message.startsWith("waiting up to")) return;
    seen.push([message, network.addressesOf("bond0")]);
    node.host.put(firstBootPaths.config, "role: single\n");
  });
  expect(await runBootstrap(bootServices)).toBe(0);
  expect(seen).toEqual([["waiting to be claimed", ["192.0.2.10/24"]]]);
  expect([outcome(), node.host.text(RESOLVED_CONFIG_FILE)]).toEqual([ROLLED_BACK, undefined]);
});

test.each([
  ["a site without DHCP", { lease: undefined }, ["192.0.2.10/24"]],
  ["its own site", {}, ["192.0.2.10/24"]],
  ["another site", { routers: ["192.0.2.1"] }, []],
])("keeps the links left by a reset only if they work, at %s", async (_, overrides, addresses) => {
  const { of: node, network } = createSite("role: single\n");
  const { document } = parseDocument(bonded("192.0.2.254"), { nowMs: 0 });
  for (const { path, content } of renderNetworkdFiles(document ?? {}))
    await node.host.files.write(path, content, { mode: 0o644 });
  Object.assign(network, { routers: ["192.0.2.1", "192.0.2.254"] }, overrides).boot();
  node.state.meta.set("held", "1");
  node.host.drop(firstBootPaths.config);
  expect([await runBootstrap(createFakeBootstrapServices(node)), readFakeBootstrapStatus(node)?.message]).toEqual([
    0,
    AWAITING_CLAIM_MESSAGE,
  ]);
  expect([network.addressesOf("bond0"), network.addressesOf("eno1").length]).toEqual([addresses, 1 - addresses.length]);
});

test("with time.wait, waits until an NTP server has responded", async () => {
  const { of: node, network, whenWaiting } = createSite("role: single\ntime: {servers: [192.0.2.1], wait: true}\n");
  network.secondLease = "198.51.100.7/24";
  node.host.drop(SYNCED);
  let waits = 0;
  const bootServices = whenWaiting((message) => {
    expect([message, node.state.operations.list()]).toEqual([expect.stringContaining("time.wait"), []]);
    if (++waits === 300) node.host.put(SYNCED, "");
  });
  expect([await runBootstrap(bootServices), waits]).toEqual([0, 300]);
});

test("a dry-run plan, as used by a restore, includes a bond that does not exist yet", async () => {
  const ha =
    "cluster: {endpoint: 192.0.2.100}\nha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: secret12, interface: bond0}";
  const text = bonded("192.0.2.1").replace("single", "controller") + ha;
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error("not valid");
  const planned = await inspectAndPlanBootstrap(createFakeBootstrapServices(createSite(text).of), document, "", [], {
    isDry: true,
  });
  expect(planned).toMatchObject({ value: { plan: { findings: [], addresses: { nodeIp: "192.0.2.10" } } } });
});

test.each([
  ["192.0.2.1", IN_SERVICE],
  ["192.0.2.99", ROLLED_BACK],
])("with gateway %s, reaches the same end state after a power loss at any link change", async (gateway, end) => {
  const reference = createSite(bonded(gateway));
  await runBootstrap(createFakeBootstrapServices(reference.of));
  const isChange = (call: string): boolean =>
    /(?:write|remove) .*(?:40-corium|on-trial)|reload sys|link delete/.test(call);
  const callNumbers = reference.of.host.calls.flatMap((call, at) => (isChange(call) ? [at + 1] : []));
  expect(callNumbers.length).toBeGreaterThan(6);
  for (const callNumber of callNumbers) {
    const { of: node, network, outcome } = createSite(bonded(gateway));
    node.host.dieAt(callNumber, "after");
    expect(await runBootstrap(createFakeBootstrapServices(node)).catch((thrown: unknown) => thrown)).toBeInstanceOf(
      MachineDied,
    );
    powerOnFirstBootMachine(node);
    network.boot();
    await runBootstrap(createFakeBootstrapServices(node));
    expect([callNumber, outcome()]).toEqual([callNumber, end]);
  }
});
