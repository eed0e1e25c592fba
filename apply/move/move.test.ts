/** Tests moving a bootstrapped node to another address. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { K0S_CONFIG_PATH } from "../../k0s/paths.ts";
import { fakeKube } from "../../test/support/fake-k0s/kube.ts";
import { cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { linksYamlForAddress, NEW_NODE_ADDRESS, OLD_NODE_ADDRESS } from "../../test/support/moving-node.ts";
import { createMovableNode, errorOf } from "../../test/support/movable-node.ts";
import { recoverInterruptedApplies } from "../recover.ts";

setDefaultTimeout(60_000);
afterEach(cleanUpApplyTestNodes);

const SINGLE = "role: single";
const LONE_CONTROLLER = "role: controller+worker";
const JOIN = "join: {tokenFrom: {file: /etc/corium/secrets/token}}";
const WORKER = `role: worker\n${JOIN}`;
const LEASE = "192.0.2.50";
const BOTH = `links: [{match: eno1, addresses: [${OLD_NODE_ADDRESS}/24, ${NEW_NODE_ADDRESS}/24], gateway: 192.0.2.1}]`;

describe.each([
  ["a single node", SINGLE, ["k0s.yaml", "k0scontroller.service"]],
  ["a worker", WORKER, ["k0sworker.service"]],
  ["a lone controller", LONE_CONTROLLER, ["k0s.yaml", "k0scontroller.service"]],
  [
    "a node with kubelet limits",
    `${SINGLE}\nnode: {name: n1, kubelet: {maxPods: 50}}`,
    ["k0s.yaml", "k0scontroller.service"],
  ],
])("%s", (_, head, files) => {
  test("replaces the old address everywhere and emits an event", async () => {
    const one = createMovableNode(head);
    expect(await one.tell(await one.move())).toMatchObject({
      answer: { move: { from: OLD_NODE_ADDRESS, to: NEW_NODE_ADDRESS } },
    });
    const everywhere = [
      "config.yaml",
      "40-corium-eno1.network",
      "50-corium-address.conf",
      "60-corium-kubelet.conf",
      ...files,
    ];
    expect([one.naming(OLD_NODE_ADDRESS), one.naming(NEW_NODE_ADDRESS).toSorted()]).toEqual([
      [],
      everywhere.toSorted(),
    ]);
    expect([one.recorded()?.nodeIp, one.node.address]).toEqual([NEW_NODE_ADDRESS, NEW_NODE_ADDRESS]);
    expect(one.etcd.peerUrl).toBe(`https://${head === LONE_CONTROLLER ? NEW_NODE_ADDRESS : OLD_NODE_ADDRESS}:2380`);
    const message = `the node's cluster address changed to ${NEW_NODE_ADDRESS} (was ${OLD_NODE_ADDRESS})`;
    expect(one.service.state().events.last()).toContainEqual(expect.objectContaining({ kind: "moved", message }));
    expect(await one.move()).toMatchObject({ answer: { status: "unchanged" } });
  });

  test("is fully restored by a rollback", async () => {
    const one = createMovableNode(head);
    const before = one.etc();
    const outcome = await one.move();
    expect([one.node.address, one.recorded()?.nodeIp]).toEqual([NEW_NODE_ADDRESS, OLD_NODE_ADDRESS]);
    await one.tell(outcome, "take-back");
    expect(one.etc()).toEqual(before);
    expect([one.node.address, one.recorded()?.nodeIp, one.etcd.peerUrl]).toEqual([
      OLD_NODE_ADDRESS,
      OLD_NODE_ADDRESS,
      `https://${OLD_NODE_ADDRESS}:2380`,
    ]);
  });
});

test("a plain apply refuses a new address and suggests cctl cluster move, which needs confirmation", async () => {
  const { move } = createMovableNode(SINGLE);
  expect(errorOf(await move(linksYamlForAddress(NEW_NODE_ADDRESS), { mode: undefined }))).toMatch(
    /known-address.*cctl cluster move/,
  );
  expect(
    errorOf(await move(BOTH, { mode: { kind: "move", address: NEW_NODE_ADDRESS }, confirmWithinMs: undefined })),
  ).toContain("needs-conf");
});

test("moves between two existing addresses without a document change", async () => {
  const one = createMovableNode(SINGLE, BOTH);
  await one.tell(await one.move(BOTH, { mode: { kind: "move", address: NEW_NODE_ADDRESS } }));
  expect(await one.move(BOTH)).toMatchObject({ answer: { status: "unchanged" } });
  expect(one.recorded()?.nodeIp).toBe(NEW_NODE_ADDRESS);
  expect(await one.move(linksYamlForAddress(NEW_NODE_ADDRESS), { mode: undefined })).toMatchObject({ kind: "answer" });
});

test("records an address for a node whose address k0s chose, and a rollback removes it", async () => {
  const one = createMovableNode(SINGLE, "", null);
  const before = one.etc();
  const outcome = await one.move();
  expect(outcome).toMatchObject({ answer: { move: { from: LEASE, to: NEW_NODE_ADDRESS } } });
  await one.tell(outcome, "take-back");
  expect([one.etc(), one.recorded()]).toEqual([before, {}]);
});

test("keeps k0s arguments that were added by hand", async () => {
  const one = createMovableNode(SINGLE);
  one.fake.put(
    one.unitPath,
    one.fake.text(one.unitPath)?.replace(OLD_NODE_ADDRESS, String.raw`${OLD_NODE_ADDRESS}\x20--v=4 --debug=true`) ?? "",
  );
  await one.move();
  expect(one.fake.text(one.unitPath)).toMatch(/--debug=true .*--node-ip=192\.0\.2\.11\\x20--v=4 /);
});

test("stops k0s before the address changes, also in a rollback", async () => {
  const one = createMovableNode(LONE_CONTROLLER);
  const addressesAtStop: string[] = [];
  const stop = one.fake.systemd.stop.bind(one.fake.systemd);
  one.fake.systemd.stop = (unit) => {
    if (unit === one.unit) addressesAtStop.push(...one.network.addressesOf("eno1"));
    return stop(unit);
  };
  await one.tell(await one.move(), "take-back");
  expect(addressesAtStop).toEqual([`${OLD_NODE_ADDRESS}/24`, `${NEW_NODE_ADDRESS}/24`]);
});

test("starts k0s again if the daemon dies after stopping it", async () => {
  const one = createMovableNode(LONE_CONTROLLER);
  const restart = one.fake.systemd.restart.bind(one.fake.systemd);
  one.fake.systemd.restart = (unit) => (unit === one.unit ? Promise.reject(new Error("killed")) : restart(unit));
  await one.move().catch(() => undefined);
  expect(one.fake.unitTable.get(one.unit)?.activeState).toBe("inactive");
  expect(await recoverInterruptedApplies(one.service.reopen())).toMatchObject({ ok: true });
  expect([one.fake.unitTable.get(one.unit)?.activeState, one.naming(NEW_NODE_ADDRESS)]).toEqual(["active", []]);
});

test("a restarted daemon records the move and updates etcd", async () => {
  const one = createMovableNode(LONE_CONTROLLER);
  const outcome = await one.move();
  await one.restartDaemon();
  await one.tell(outcome);
  expect([one.recorded()?.peerAddress, one.etcd.peerUrl]).toEqual([
    NEW_NODE_ADDRESS,
    `https://${NEW_NODE_ADDRESS}:2380`,
  ]);
});

test.each([
  [
    "k0s does not come up",
    (one: ReturnType<typeof createMovableNode>) => (one.k0s.poison = NEW_NODE_ADDRESS),
    "is in a crash loop",
  ],
  [
    "the Node keeps the old address",
    (one: ReturnType<typeof createMovableNode>) => (one.node.isStuck = true),
    `the Node reports ${OLD_NODE_ADDRESS}`,
  ],
])("rolls back automatically when %s", async (_, breakNode, expectedText) => {
  const one = createMovableNode(SINGLE);
  breakNode(one);
  expect(errorOf(await one.move())).toMatch(new RegExp(`rolled back.*${expectedText}`));
  expect(one.naming(NEW_NODE_ADDRESS)).toEqual([]);
});

test("keeps the move but fails the operation if etcd cannot be updated", async () => {
  const one = createMovableNode(LONE_CONTROLLER);
  one.etcd.refuses = "update";
  expect(await one.tell(await one.move())).toMatchObject({ body: { reason: "etcd-untold" } });
  expect([one.recorded()?.peerAddress, one.service.state().meta.get("peer-address-due")]).toEqual([
    NEW_NODE_ADDRESS,
    NEW_NODE_ADDRESS,
  ]);
});

describe("a node whose DHCP lease has changed", () => {
  async function createNodeWithChangedLease(head: string) {
    const one = createMovableNode(head, "");
    one.network.lease = `${NEW_NODE_ADDRESS}/24`;
    await one.fake.systemd.stop(one.unit);
    await one.fake.systemd.start(`corium-address@${OLD_NODE_ADDRESS}.service`);
    return one;
  }

  test("moves to the new address despite its workers, and stops waiting for the old one", async () => {
    const one = await createNodeWithChangedLease(LONE_CONTROLLER);
    one.k0s.kube = fakeKube("n1", "w1");
    const outcome = await one.move("");
    expect(outcome).toMatchObject({
      answer: { consequences: expect.arrayContaining([expect.stringContaining("is a DHCP lease")]) },
    });
    await one.tell(outcome);
    expect([one.naming(OLD_NODE_ADDRESS), one.etcd.peerUrl]).toEqual([[], `https://${NEW_NODE_ADDRESS}:2380`]);
    expect(one.fake.unitTable.get(`corium-address@${OLD_NODE_ADDRESS}.service`)?.activeState).toBe("inactive");
  });

  test("rolls back without waiting for k0s, which cannot start at the old address", async () => {
    const one = await createNodeWithChangedLease(LONE_CONTROLLER);
    one.k0s.poison = NEW_NODE_ADDRESS;
    expect(errorOf(await one.move(""))).toMatch(/rolled back.*crash loop/);
    expect(one.fake.text(K0S_CONFIG_PATH)).not.toContain(NEW_NODE_ADDRESS);
    const k0sCalls = one.fake.calls.filter((call) => /^systemd\.(?:start|stop|restart) k0s/.test(call));
    expect(k0sCalls.slice(1).map((call) => call.split(/[. ]/)[1])).toEqual([
      "stop",
      "restart",
      "stop",
      "stop",
      "start",
    ]);
  });
});

interface Refusal {
  readonly head?: string;
  readonly links?: string;
  readonly address?: string;
  readonly prepare?: (one: ReturnType<typeof createMovableNode>) => unknown;
}
function leaseAmongPods({ network, fake }: ReturnType<typeof createMovableNode>): void {
  network.lease = "10.244.0.9/24";
  fake.drop("/etc/systemd/network/40-corium-eno1.network");
  network.boot();
}
const HA = "cluster: {endpoint: 192.0.2.99}\nha: {enabled: true, virtualIP: 192.0.2.99/24, authPass: secret12}";
const OVERLAY =
  "wireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true, nodeAddress: true, listenPort: 51820}]";

test.each<readonly [string, Refusal]>([
  [
    "failed to check whether the cluster has other controllers",
    { head: LONE_CONTROLLER, prepare: ({ fake, unit }) => fake.systemd.stop(unit) },
  ],
  ["cannot update the peer address in etcd", { head: LONE_CONTROLLER, prepare: ({ etcd }) => (etcd.refuses = "list") }],
  [
    `these workers can reach this controller only at ${OLD_NODE_ADDRESS}: w1`,
    { head: LONE_CONTROLLER, prepare: (one) => (one.k0s.kube = fakeKube("n1", "w1")) },
  ],
  ["is cluster.endpoint", { head: `${LONE_CONTROLLER}\ncluster: {endpoint: ${OLD_NODE_ADDRESS}}` }],
  [
    "the virtual IP 192.0.2.99 is not in the subnet of 198.51.100.7/24",
    {
      head: `${LONE_CONTROLLER}\n${HA}`,
      links: "links: [{match: eno1, addresses: [198.51.100.7/24], gateway: 198.51.100.1}]",
    },
  ],
  [
    "is not on eno1, which the virtual IP 192.0.2.99 uses",
    {
      head: `${LONE_CONTROLLER}\n${HA}`,
      links: `links: [{match: eno2, addresses: [${NEW_NODE_ADDRESS}/24]}]`,
      address: NEW_NODE_ADDRESS,
    },
  ],
  ["is its overlay address", { head: `${SINGLE}\n${OVERLAY}` }],
  ["sets spec.api.address", { head: `${SINGLE}\nk0s: {patch: {spec: {api: {address: ${OLD_NODE_ADDRESS}}}}}` }],
  [`${NEW_NODE_ADDRESS} is already in use`, { prepare: ({ network }) => (network.routers = [NEW_NODE_ADDRESS]) }],
  [`do not assign the address ${OLD_NODE_ADDRESS}`, { address: OLD_NODE_ADDRESS }],
  ["cannot determine the node's address", { links: "links: [{match: eno1}, {match: eno2, dhcp4: true}]" }],
  ["hint: keep its address in links", { links: "links: []" }],
  ["not in the same IP family", { links: 'links: [{match: eno1, addresses: ["2001:db8::1/64"]}]' }],
  [
    "network.podCIDR",
    {
      links: "links: [{match: eno1, dhcp4: true, addresses: [192.0.2.10/24]}]",
      address: "10.244.0.9",
      prepare: leaseAmongPods,
    },
  ],
  [`does not change the node's address ${OLD_NODE_ADDRESS}`, { links: BOTH }],
])("refuses and changes nothing: %s", async (expectedText, { head = SINGLE, links, address, prepare }) => {
  const one = createMovableNode(head);
  await prepare?.(one);
  expect(errorOf(await one.move(links, { mode: { kind: "move", address } }))).toContain(expectedText);
  expect(one.fake.calls.filter((call) => /files\.(?:write|remove)|reload/.test(call))).toEqual([]);
});

test("allows the move if workers connect by DNS name, and the plan says to update the name", async () => {
  const one = createMovableNode(`${LONE_CONTROLLER}\ncluster: {endpoint: k8s.example.net}`);
  one.k0s.kube = fakeKube("n1", "w1");
  const planned = await one.move(linksYamlForAddress(NEW_NODE_ADDRESS), { isDryRun: true });
  expect(JSON.stringify(planned)).toContain(`k8s.example.net must point to ${NEW_NODE_ADDRESS}`);
  expect(one.naming(NEW_NODE_ADDRESS)).toEqual([]);
});

describe("node.addresses", () => {
  const textWith = (entry: string): string => `${SINGLE}\nnode: {name: n1, addresses: [${entry}]}\n${BOTH}`;

  test("can be added without a restart if it matches the node's address", async () => {
    const plain = { text: textWith("192.0.2.0/24"), mode: undefined, confirmWithinMs: undefined };
    expect(await createMovableNode(SINGLE, BOTH).move("", plain)).toMatchObject({ answer: { restarted: [] } });
  });

  test("needs a move if it selects another address", async () => {
    const [one, text] = [createMovableNode(SINGLE, BOTH), textWith(NEW_NODE_ADDRESS)];
    expect(errorOf(await one.move("", { text, mode: undefined }))).toMatch(/known-address.*cctl cluster move/);
    await one.tell(await one.move("", { text }));
    expect([one.recorded()?.apiAddress, one.node.address]).toEqual([NEW_NODE_ADDRESS, NEW_NODE_ADDRESS]);
  });

  test("refuses a move to an address that it excludes, or that the node lacks", async () => {
    const { move } = createMovableNode(SINGLE, BOTH);
    const excluded = { text: textWith(OLD_NODE_ADDRESS), mode: { kind: "move", address: NEW_NODE_ADDRESS } };
    expect(errorOf(await move("", excluded))).toContain(`node.addresses excludes ${NEW_NODE_ADDRESS}`);
    expect(errorOf(await move("", { text: textWith("10.7.0.0/24") }))).toContain("no address in 10.7.0.0/24");
  });
});

test("a move gives the kubelet its IPv6 address after a worker has learned of dual stack", async () => {
  const links = `links: [{match: eno1, addresses: [${OLD_NODE_ADDRESS}/24, "fd00::10/64"], gateway: 192.0.2.1}]`;
  const one = createMovableNode(`${WORKER}\nk0s: {patch: {spec: {network: {dualStack: {enabled: true}}}}}`, links);
  await one.tell(await one.move(links));
  expect(one.fake.text(one.unitPath)).toContain(`--node-ip=${OLD_NODE_ADDRESS},fd00::10`);
});
