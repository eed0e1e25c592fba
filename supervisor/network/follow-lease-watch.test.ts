import { afterEach, expect, test } from "bun:test";
import { nodePaths } from "../../lib/core/paths.ts";
import { k0sAddressPath } from "../../provision/kept-address/k0s-address.ts";
import { writeLeaseRecord } from "../../provision/kept-address/record.ts";
import { beginOperation } from "../../state/runner.ts";
import { cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { FAKE_INTERFACE_MACS } from "../../test/support/fake-network.ts";
import { createLeasedNode, NEW_LEASE, OLD_LEASE } from "../../test/support/leased-node.ts";
import { createMovableNode } from "../../test/support/movable-node.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { createDaemonWatches } from "../watches/all.ts";

afterEach(cleanUpApplyTestNodes);

const SINGLE = "role: single\n";
const WORKER = "role: worker\njoin: { tokenFrom: { file: /etc/token } }\n";

const toPod = (name: string, hostNetwork: boolean, kind?: string): object => ({
  metadata: { name, namespace: "a", uid: name, ownerReferences: kind && [{ kind, name: "owner", controller: true }] },
  spec: { hostNetwork },
});

async function createRunningNode(text: string) {
  const node = createLeasedNode(text);
  const startK0s = (): void => node.host.put(k0sAddressPath(node.paths), node.listAddresses()[0] ?? "");
  const countRestarts = (): number => node.host.calls.filter((call) => call.includes("try-restart k0s")).length;
  node.site.hostNetworkPods = [
    toPod("kube-router", true, "DaemonSet"),
    toPod("database", false, "StatefulSet"),
    toPod("static", true, "Node"),
    toPod("bare", true),
  ];
  startK0s();
  await node.pollFor(0);
  return { ...node, startK0s, countRestarts };
}

test.each([NEW_LEASE, "192.0.2.77"])("a single node restarts k0s and its host-network pods at %s", async (lease) => {
  const node = await createRunningNode(SINGLE);
  node.setLease(lease);
  await node.pollFor(60);
  expect([node.countRestarts(), node.site.evicted, node.listAddresses()]).toEqual([1, [], [lease]]);
  node.startK0s();
  await node.pollFor(60);
  expect([node.countRestarts(), node.site.evicted]).toEqual([1, ["kube-router"]]);
  expect(node.listEvents()).toEqual([
    expect.stringContaining(`changed from ${OLD_LEASE} to ${lease}`),
    expect.stringContaining("a/kube-router"),
  ]);
});

test("a single node that boots at another address only says so", async () => {
  const node = await createRunningNode(SINGLE);
  node.setLease(NEW_LEASE);
  await node.reboot();
  node.startK0s();
  await node.pollFor(60);
  expect([node.countRestarts(), node.site.evicted]).toEqual([0, []]);
  expect(node.listEvents()).toEqual([expect.stringContaining(`changed from ${OLD_LEASE} to ${NEW_LEASE}`)]);
});

test("restarts nothing while the node has no lease, or another one only for a moment", async () => {
  const node = await createRunningNode(SINGLE);
  node.setAddresses([]);
  await node.pollFor(60);
  node.setLease(NEW_LEASE);
  await node.pollFor(0);
  node.setLease(OLD_LEASE);
  await node.pollFor(60);
  expect([node.countRestarts(), node.listEvents()]).toEqual([0, []]);
});

test("leaves the pods of a node that an operator moves to the reboot that follows", async () => {
  const node = await createRunningNode(SINGLE);
  const apply = unwrap(beginOperation({ ...node, version: "1" }, "apply", { kind: "local" }));
  node.setLease(NEW_LEASE);
  node.startK0s();
  await node.pollFor(30);
  node.state.meta.set("moved-in-boot", node.state.bootId);
  apply.succeed();
  await node.pollFor(30);
  expect([node.listEvents().at(-1), node.site.evicted]).toEqual([expect.stringContaining("k0s now runs"), []]);
});

test("a worker that keeps its address restarts nothing", async () => {
  const node = await createRunningNode(WORKER);
  node.replaceRouter();
  await node.pollFor(60);
  expect([node.countRestarts(), node.listAddresses()]).toEqual([0, [OLD_LEASE, NEW_LEASE]]);
});

test("a worker that started at its new lease returns to the address that it keeps later", async () => {
  const node = await createRunningNode(WORKER);
  node.replaceRouter();
  node.startK0s();
  await node.pollFor(60);
  expect(node.countRestarts()).toBe(1);
});

test.each([
  ["a single node moves itself within its subnet", SINGLE, "192.0.2.50", "192.0.2.77", "192.0.2.77"],
  ["a single node moves itself to another subnet", SINGLE, "192.0.2.50", "192.168.1.77", "192.168.1.77"],
  ["a single node stays if its recorded address was no lease", SINGLE, "192.0.2.60", "192.0.2.77", "192.0.2.50"],
  ["a controller never moves itself", "role: controller+worker", "192.0.2.50", "192.0.2.77", "192.0.2.50"],
])("%s", async (_, head, oldLease, lease, recorded) => {
  const { fake, network, service, recorded: readRecorded } = createMovableNode(head, "", "192.0.2.50");
  const [paths, state] = [nodePaths(), service.state()];
  state.meta.set("in-service-at-ms", "1");
  const own = { link: "eno1", mac: FAKE_INTERFACE_MACS.eno1, address: oldLease, prefix: 24 };
  await writeLeaseRecord(fake, paths, { ...own, members: [], isAlone: true });
  network.lease = `${lease}/24`;
  fake.put("/proc/net/fib_trie", "");
  const holdFor = () => new Promise<void>(() => undefined);
  const daemon = { ...service.dependencies, paths, holdFor, config: {} };
  const { followLease } = createDaemonWatches(daemon as unknown as Parameters<typeof createDaemonWatches>[0]);
  for (let polls = 0; polls < 3; polls++) await followLease.round();
  expect([readRecorded()?.nodeIp, state.operations.running()]).toEqual([recorded, undefined]);
});
