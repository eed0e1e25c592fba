/** The document's network at first boot. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { DNS_FILE, renderLinks } from "../../provision/network/render.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { fakeNetwork } from "../../test/support/fake-network.ts";
import { paths, powerOn, services, statusOf, world } from "../../test/support/first-boot.ts";
import { bootstrap, inspectAndPlan } from "./bootstrap.ts";
import { HELD } from "./obtain-document.ts";

setDefaultTimeout(120_000);

const SYNCED = "/run/systemd/timesync/synchronized";
const bonded = (gateway: string): string => `role: single
links: [{name: bond0, bond: {members: [eno1, eno2]}, addresses: [192.0.2.10/24], gateway: ${gateway}}]
`;

function site(document: string) {
  const of = world(document);
  const network = fakeNetwork(of.host);
  const outcome = () => ({
    recorded: of.state.baseline.get()?.addresses.nodeIp,
    devices: [...network.devices.keys()],
    keptFiles: of.host.paths("/var/lib/corium/etc/systemd/network").length,
  });
  /** Runs a first boot until it waits, then does something. */
  const whenWaiting = (act: (message: string) => void) => {
    const given = services(of);
    const say: typeof given.reporter.say = (status) => {
      given.reporter.say(status);
      if (status.state === "waiting") act(status.message ?? "");
    };
    return { ...given, reporter: { ...given.reporter, say } };
  };
  return { of, network, outcome, whenWaiting };
}

const IN_SERVICE = { recorded: "192.0.2.10", devices: ["bond0"], keptFiles: 4 };
const TAKEN_BACK = { recorded: undefined, devices: [], keptFiles: 0 };

test("the node records the document's address, not the lease that it was booted with", async () => {
  const { of, outcome } = site(bonded("192.0.2.1"));
  expect(await bootstrap(services(of))).toBe(0);
  expect(outcome()).toEqual(IN_SERVICE);
});

test("a wrong gateway is taken back and named; a corrected document goes on", async () => {
  const { of, network, outcome } = site(bonded("192.0.2.99"));
  expect(await bootstrap(services(of))).toBe(1);
  expect(statusOf(of)?.error?.[0]).toContain("were taken back: the gateway 192.0.2.99 does not answer on bond0");
  expect([outcome(), network.addressesOf("eno1")]).toEqual([TAKEN_BACK, ["192.0.2.50/24"]]);
  of.host.put(paths.config, bonded("192.0.2.1"));
  expect(await bootstrap(services(of))).toBe(0);
  expect(outcome()).toEqual(IN_SERVICE);
});

test("without DHCP a silent gateway is only a warning: there is nothing better to go back to", async () => {
  const { of, network, outcome } = site(bonded("192.0.2.99"));
  network.lease = undefined;
  expect(await bootstrap(services(of))).toBe(0);
  expect([outcome(), statusOf(of)?.warnings]).toEqual([
    IN_SERVICE,
    [expect.stringContaining("no DNS server is set"), expect.stringContaining("192.0.2.99")],
  ]);
});

test.each([
  ["192.0.2.50/24", "were taken back: bond0 has no carrier", 0],
  [undefined, "do not come up: bond0 has no carrier", 4],
])("a link without a carrier, booted with %p", async (lease, said, keptFiles) => {
  const { of, network, outcome } = site(bonded("192.0.2.1"));
  Object.assign(network, { lease, unplugged: ["bond0"] });
  expect(await bootstrap(services(of))).toBe(1);
  expect(statusOf(of)?.error?.[0]).toContain(said);
  expect(outcome()).toMatchObject({ recorded: undefined, keptFiles });
});

test("a card that is not there is refused with those that are", async () => {
  const { of, outcome } = site("role: single\nlinks: [{match: eth0, dhcp4: true}]\n");
  expect(await bootstrap(services(of))).toBe(1);
  expect(statusOf(of)?.error?.join("\n")).toMatch(/no card 'eth0'[^]*present: eno1 \(52:54/);
  expect(outcome()).toEqual(TAKEN_BACK);
});

test("the links are up while it waits to be claimed, and a document without them removes them", async () => {
  const { of, network, outcome, whenWaiting } = site(
    `${bonded("192.0.2.1")}api: {enabled: true}\ndns: {search: [a.example]}`,
  );
  const seen: unknown[] = [];
  const given = whenWaiting((message) => {
    seen.push([message, network.addressesOf("bond0")]);
    of.host.put(paths.config, "role: single\n");
  });
  expect(await bootstrap(given)).toBe(0);
  expect(seen).toEqual([["waiting to be claimed", ["192.0.2.10/24"]]]);
  expect([outcome(), of.host.text(DNS_FILE)]).toEqual([TAKEN_BACK, undefined]);
});

test.each([
  ["a site without DHCP", { lease: undefined }, ["192.0.2.10/24"]],
  ["its own site", {}, ["192.0.2.10/24"]],
  ["another site", { routers: ["192.0.2.1"] }, []],
])("the links that a reset has left, at %s", async (_, more, addresses) => {
  const { of, network } = site("role: single\n");
  const { document } = parseDocument(bonded("192.0.2.254"), { nowMs: 0 });
  for (const { path, content } of renderLinks(document ?? {}))
    await of.host.files.write(path, content, { mode: 0o644 });
  Object.assign(network, { routers: ["192.0.2.1", "192.0.2.254"] }, more).boot();
  of.state.meta.set("held", "1");
  of.host.drop(paths.config);
  expect([await bootstrap(services(of)), statusOf(of)?.message]).toEqual([0, HELD]);
  expect([network.addressesOf("bond0"), network.addressesOf("eno1").length]).toEqual([addresses, 1 - addresses.length]);
});

test("with time.wait nothing goes on until a server has answered", async () => {
  const { of, whenWaiting } = site("role: single\ntime: {servers: [192.0.2.1], wait: true}\n");
  of.host.drop(SYNCED);
  let waits = 0;
  const given = whenWaiting((message) => {
    expect([message, of.state.operations.list()]).toEqual([expect.stringContaining("time.wait"), []]);
    if (++waits === 300) of.host.put(SYNCED, "");
  });
  expect([await bootstrap(given), waits]).toEqual([0, 300]);
});

test("a look ahead, as a restore takes it, sees the bond that is not made yet", async () => {
  const ha =
    "cluster: {endpoint: 192.0.2.100}\nha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: secret12, interface: bond0}";
  const text = bonded("192.0.2.1").replace("single", "controller") + ha;
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error("not valid");
  const planned = await inspectAndPlan(services(site(text).of), document, "", [], { isDry: true });
  expect(planned).toMatchObject({ value: { plan: { findings: [], addresses: { nodeIp: "192.0.2.10" } } } });
});

test.each([
  ["192.0.2.1", IN_SERVICE],
  ["192.0.2.99", TAKEN_BACK],
])("with the gateway %s a power cut at any change of the links ends the same", async (gateway, end) => {
  const whole = site(bonded(gateway));
  await bootstrap(services(whole.of));
  const isChange = (call: string): boolean =>
    /(?:write|remove) .*(?:40-corium|on-trial)|reload sys|link delete/.test(call);
  const moments = whole.of.host.calls.flatMap((call, at) => (isChange(call) ? [at + 1] : []));
  expect(moments.length).toBeGreaterThan(6);
  for (const moment of moments) {
    const { of, network, outcome } = site(bonded(gateway));
    of.host.dieAt(moment, "after");
    expect(await bootstrap(services(of)).catch((thrown: unknown) => thrown)).toBeInstanceOf(MachineDied);
    powerOn(of);
    network.boot();
    await bootstrap(services(of));
    expect([moment, outcome()]).toEqual([moment, end]);
  }
});
