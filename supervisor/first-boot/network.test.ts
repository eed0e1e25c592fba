/** Tests how first boot applies the document's network configuration. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { RESOLVED_CONFIG_FILE, renderNetworkdFiles } from "../../render/network.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { fakeNetwork } from "../../test/support/fake-network.ts";
import {
  firstBootPaths,
  powerOnFirstBootMachine,
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { runBootstrap, inspectAndPlanBootstrap } from "./bootstrap.ts";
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
  const { of: node, network, outcome } = createSite(bonded("192.0.2.99"));
  network.lease = undefined;
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect([outcome(), readFakeBootstrapStatus(node)?.warnings]).toEqual([
    IN_SERVICE,
    [expect.stringContaining("no DNS server is set"), expect.stringContaining("192.0.2.99")],
  ]);
});

test.each([
  ["192.0.2.50/24", "were rolled back: bond0 has no carrier", 0],
  [undefined, "failed to come up: bond0 has no carrier", 4],
])("fails on a link without carrier when booted with lease %p", async (lease, expectedError, keptFiles) => {
  const { of: node, network, outcome } = createSite(bonded("192.0.2.1"));
  Object.assign(network, { lease, unplugged: ["bond0"] });
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
  expect(readFakeBootstrapStatus(node)?.error?.[0]).toContain(expectedError);
  expect(outcome()).toMatchObject({ recorded: undefined, keptFiles });
});

test("refuses a missing network interface and lists the existing ones", async () => {
  const { of: node, outcome } = createSite("role: single\nlinks: [{match: eth0, dhcp4: true}]\n");
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(1);
  expect(readFakeBootstrapStatus(node)?.error?.join("\n")).toMatch(
    /network interface 'eth0' was not found[^]*available interfaces: eno1 \(52:54/,
  );
  expect(outcome()).toEqual(ROLLED_BACK);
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
  const { of: node, whenWaiting } = createSite("role: single\ntime: {servers: [192.0.2.1], wait: true}\n");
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
