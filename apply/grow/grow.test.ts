/** Tests giving a running cluster a shared endpoint, on its controller and on a worker. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { K0S_CONFIG_PATH, k0sUnitFilePath, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../../test/support/apply-test-node.ts";
import { fakeK0s, k0sError } from "../../test/support/fake-k0s.ts";
import { controlPlaneOf } from "../../test/support/fake-k0s/control-plane.ts";
import { fakeNetwork } from "../../test/support/fake-network.ts";
import { BALANCER_KUBECONFIG_PATH, createGrowingCluster, prepareGrowth } from "../../test/support/growing-node.ts";
import { recoverInterruptedApplies } from "../recover.ts";
import type { ApplyOutcome, ApplyRequest } from "../service/model.ts";
import { handleApplyRequest } from "../service/serve.ts";

setDefaultTimeout(120_000);
afterEach(cleanUpApplyTestNodes);

const [OWN, VIP] = ["192.0.2.50", "192.0.2.100"];
const CONTROLLER = "role: controller+worker";
const WORKER = "role: worker\njoin: {tokenFrom: {file: /etc/corium/secrets/token}}";
const ENDPOINT = `cluster: {endpoint: ${VIP}}`;
const haWith = (more = "authPass: secret12"): string => `ha: {enabled: true, virtualIP: ${VIP}/24, ${more}}`;
const HA = `${ENDPOINT}\n${haWith()}`;

function createNode(head = CONTROLLER, fields = "") {
  const textWith = (more: string): string => `${head}\nnode: {name: n1}\n${more}\n`;
  const k0s = fakeK0s({ slowness: 0, controlPlane: controlPlaneOf(new Map([["n1", `https://${OWN}:2380`]])) });
  const service = createApplyTestNode(textWith(fields), k0s, { isInMemory: true });
  const { fake } = service;
  const cluster = createGrowingCluster(OWN);
  prepareGrowth(fake, service.state(), cluster);
  const network = fakeNetwork(fake);
  const request = { requester: { kind: "local" }, acknowledgesPatch: false, isDryRun: false } as const;
  const apply = (next: string, more: Partial<ApplyRequest> = {}) =>
    handleApplyRequest(service.dependencies, { ...request, text: textWith(next), ...more });
  return {
    k0s,
    fake,
    service,
    cluster,
    network,
    apply,
    grow: (next = HA, more: Partial<ApplyRequest> = {}) => apply(next, { mode: { kind: "grow" }, ...more }),
    files: () => [...fake.paths("/etc"), KUBELET_KUBECONFIG_PATH].map((path) => [path, fake.text(path)]),
    restarts: () => fake.calls.filter((call) => call.startsWith("systemd.restart k0s")).length,
    baseline: () => service.state().baseline.get(),
  };
}

/** Creates a worker whose controller has already got the virtual IP. */
function createWorker() {
  const one = createNode(WORKER);
  Object.assign(one.cluster, { endpoints: [VIP], enablesBalancers: true });
  return one;
}

type TestNode = ReturnType<typeof createNode>;
const errorOf = (outcome: ApplyOutcome): string => (outcome.kind === "refused" ? JSON.stringify(outcome.body) : "");
const GROWN = { answer: { status: "reconciled", grow: { endpoint: VIP } } };

describe("the only controller", () => {
  test.each([CONTROLLER, "role: controller"])("takes the virtual IP and pins its own address (%s)", async (role) => {
    const one = createNode(role);
    expect(await one.grow()).toMatchObject(GROWN);
    expect(one.fake.text(K0S_CONFIG_PATH)).toMatch(/address: "?192.0.2.50[^]*authPass: "?secret12/);
    expect(one.fake.text(k0sUnitFilePath("k0scontroller"))).toContain(`--node-ip=${OWN}`);
    expect(one.baseline()?.addresses).toEqual({ apiAddress: OWN, peerAddress: OWN, nodeIp: OWN });
    expect(one.restarts()).toBe(1);
    expect([await one.grow(), await one.apply(HA)]).toMatchObject(
      [1, 2].map(() => ({ answer: { status: "unchanged" } })),
    );
  });

  test("refuses the same document in a plain apply, and names the flag instead of a reset", async () => {
    const refused = errorOf(await createNode().apply(HA));
    expect(refused).toMatch(/"reason":"immutable".*cctl cluster apply -f FILE --grow/);
    expect(refused).not.toContain("reset");
  });

  test("can be planned again while its growth awaits confirmation, although it then has the virtual IP", async () => {
    const one = createNode();
    Object.assign(one.service.dependencies, { holdFor: () => new Promise(() => undefined) });
    await one.grow(HA, { confirmWithinMs: 60_000 });
    one.network.lease = `${VIP}/24`;
    expect(await one.grow(HA, { isDryRun: true })).toMatchObject({ answer: { status: "planned" } });
  });

  test("records its VRRP source address, so that unicast peers can change later", async () => {
    const one = createNode();
    const withPeers = (peers: string): string =>
      `${ENDPOINT}\n${haWith(`authPass: secret12, unicastPeers: [${peers}]`)}`;
    expect(await one.grow(withPeers("192.0.2.12"))).toMatchObject(GROWN);
    expect(one.fake.text(K0S_CONFIG_PATH)).toMatch(/unicastSourceIP: "?192.0.2.50/);
    expect(await one.apply(withPeers("192.0.2.13"))).toMatchObject({ answer: { status: "reconciled" } });
  });

  test("reads the VRRP password from its file, and never shows it", async () => {
    const one = createNode();
    const next = `${ENDPOINT}\n${haWith("authPassFrom: {file: /etc/corium/secrets/vrrp}")}`;
    expect(await one.grow(next, { isDryRun: true })).toMatchObject({ answer: { status: "planned" } });
    expect(errorOf(await one.grow(next))).toMatch(/nothing was changed.*vrrp/);
    one.fake.put("/etc/corium/secrets/vrrp", "#comment\n", { mode: 0o600 });
    expect(errorOf(await one.grow(next))).toContain("must not begin with #");
    one.fake.put("/etc/corium/secrets/vrrp", "fromfile\n", { mode: 0o600 });
    const outcome = await one.grow(next);
    expect(outcome).toMatchObject(GROWN);
    expect(JSON.stringify(outcome)).not.toContain("fromfile");
    expect(one.fake.text(K0S_CONFIG_PATH)).toContain("fromfile");
    expect(await one.apply(next)).toMatchObject({ answer: { status: "unchanged" } });
  });

  test("can get the address of an external load balancer instead", async () => {
    const one = createNode();
    expect(await one.grow(ENDPOINT)).toMatchObject(GROWN);
    expect(one.fake.text(K0S_CONFIG_PATH)).toMatch(/externalAddress: "?192.0.2.100/);
  });

  test("gives up a former endpoint once the certificate keeps its name, as the hint says", async () => {
    const one = createNode(CONTROLLER, "cluster: {endpoint: old.example.net}");
    expect(errorOf(await one.grow())).toContain("add old.example.net to cluster.subjectAltNames");
    const next = `cluster: {endpoint: ${VIP}, subjectAltNames: [old.example.net]}\n${haWith()}`;
    expect(await one.grow(next)).toMatchObject(GROWN);
    expect(one.fake.text(KUBELET_KUBECONFIG_PATH)).toContain(`https://${VIP}:6443`);
  });

  test("restarts k0s again if its kubelet started before the load balancer was enabled", async () => {
    const one = createNode();
    one.cluster.isPublishedLate = true;
    expect(await one.grow()).toMatchObject(GROWN);
    expect([one.restarts(), one.fake.text(BALANCER_KUBECONFIG_PATH) !== undefined]).toEqual([2, true]);
  });

  test.each<readonly [string, (one: TestNode) => unknown]>([
    ["crash loop", ({ k0s }) => (k0s.poison = "Keepalived")],
    [`the cluster to respond at ${VIP}: connection refused`, ({ cluster }) => (cluster.isEndpointBlocked = true)],
    ["has not published the new settings", ({ cluster }) => (cluster.isNeverPublished = true)],
    ["needs k0s's Envoy image", ({ cluster }) => (cluster.isBalancerImageMissing = true)],
  ])("rolls back: %s", async (reason, prepare) => {
    const one = createNode();
    const before = [one.files(), one.baseline()];
    prepare(one);
    const refused = errorOf(await one.grow());
    expect(refused).toContain('"reason":"rolled-back"');
    expect(refused).toContain(reason);
    expect([one.files(), one.baseline()]).toEqual(before);
    expect(one.cluster).toMatchObject({ endpoints: [], enablesBalancers: false });
  });

  const advertisement = JSON.stringify([{ from: "192.0.2.7", virtualRouterId: 51, priority: 100 }]);
  test.each<readonly [string, (one: TestNode) => unknown, string]>([
    ["this one has 2", ({ k0s }) => (k0s.controlPlane = { members: ["n1", "n2"] }), HA],
    ["failed to check whether the cluster has other", ({ k0s }) => k0s.on("etcd", k0sError("no leader")), HA],
    ["is already in use by", ({ network }) => (network.routers = [VIP]), HA],
    ["is already assigned to this node", ({ network }) => (network.lease = `${VIP}/24`), HA],
    ["VRRP router ID 51 is already in use", ({ fake }) => fake.programs.set("corium", () => advertisement), HA],
    ["are free on eno1", ({ fake }) => fake.programs.set("arping", () => ({ exitCode: 2 })), HA],
    ["are free on eno1", ({ fake }) => fake.programs.set("corium", () => ({ exitCode: 1 })), HA],
    ["is not in any subnet of eno1", () => undefined, HA.replaceAll("192.0.2.", "198.51.100.")],
    ["changing network.podCIDR requires a reset", () => undefined, `${HA}\nnetwork: {podCIDR: 10.8.0.0/16}`],
    ["no endpoint to grow to", () => undefined, ""],
  ])("refuses and changes nothing: %s", async (reason, prepare, next) => {
    const one = createNode();
    const before = one.files();
    prepare(one);
    expect(errorOf(await one.grow(next))).toContain(reason);
    expect([one.files(), one.restarts()]).toEqual([before, 0]);
  });

  test.each([
    ["it has a virtual IP", HA, HA.replaceAll(VIP, "192.0.2.101")],
    ["it uses SQLite", "storage: {type: sqlite}", `storage: {type: sqlite}\n${ENDPOINT}`],
  ])("keeps its endpoint immutable if %s", async (_, running, next) => {
    const refused = errorOf(await createNode(CONTROLLER, running).grow(next));
    expect(refused).toContain('"reason":"immutable"');
    expect(refused).not.toContain("--grow");
  });
});

describe("a worker", () => {
  test.each([ENDPOINT, ""])("switches to the endpoint and starts its load balancer (%p)", async (next) => {
    const one = createWorker();
    const outcome = await one.grow(next, { mode: { kind: "grow", endpoint: VIP } });
    expect(outcome).toMatchObject(GROWN);
    expect(JSON.stringify(outcome)).not.toContain("client-key");
    expect(one.fake.text(KUBELET_KUBECONFIG_PATH)).toMatch(/https:\/\/192.0.2.100:6443[^]*client-key-data/);
    expect(one.fake.text(BALANCER_KUBECONFIG_PATH)).toBeDefined();
    expect(await one.grow(next, { mode: { kind: "grow", endpoint: VIP } })).toMatchObject({
      answer: { status: "unchanged" },
    });
    expect(one.restarts()).toBe(1);
  });

  test("that already uses the endpoint restarts to get its load balancer", async () => {
    const one = createWorker();
    expect(await one.grow("", { mode: { kind: "grow", endpoint: OWN } })).toMatchObject({
      answer: { restarted: ["k0sworker"] },
    });
    expect(one.fake.text(BALANCER_KUBECONFIG_PATH)).toBeDefined();
  });

  test("plans the switch before the endpoint exists, but does not make it", async () => {
    const one = createNode(WORKER);
    expect(await one.grow(ENDPOINT, { isDryRun: true })).toMatchObject({ answer: { status: "planned" } });
    expect(errorOf(await one.grow(ENDPOINT))).toContain(`cannot reach its cluster at ${VIP}`);
    expect(one.restarts()).toBe(0);
  });

  test("refuses an endpoint that its document contradicts", async () => {
    const outcome = await createWorker().grow(ENDPOINT, { mode: { kind: "grow", endpoint: "192.0.2.101" } });
    expect(errorOf(outcome)).toContain("set cluster.endpoint to 192.0.2.101");
  });

  test("rolls back if its load balancer does not start", async () => {
    const one = createWorker();
    const before = one.files();
    one.cluster.isBalancerImageMissing = true;
    expect(errorOf(await one.grow(ENDPOINT))).toMatch(/rolled back.*timed out after 10 min.*Envoy image/);
    expect(one.files()).toEqual(before);
  });
});

test.each([
  ["controller", () => createNode(), HA],
  ["worker", createWorker, ""],
])("a %s that loses power at any point has either grown or not, and can grow again", async (_, create, next) => {
  const grow = (one: TestNode) => one.grow(next, { mode: { kind: "grow", endpoint: VIP } });
  const stateOf = (one: TestNode) => [one.files(), one.baseline()?.addresses];
  const reference = create();
  const [before, oldId] = [stateOf(reference), reference.baseline()?.document.id];
  await grow(reference);
  const after = stateOf(reference);
  const outcomes = new Set<boolean>();
  for (let at = 1; ; at += 1) {
    const one = create();
    one.fake.dieAt(at, "after");
    if ((await grow(one).catch(() => undefined)) !== undefined) break;
    one.fake.boot();
    expect(await recoverInterruptedApplies(one.service.reopen(`boot-${at}`))).toMatchObject({ ok: true });
    const isGrown = one.baseline()?.document.id !== oldId;
    outcomes.add(isGrown);
    expect(stateOf(one)).toEqual(isGrown ? after : before);
    expect(await grow(one)).toMatchObject({ kind: "answer" });
    expect(stateOf(one)).toEqual(after);
  }
  expect(outcomes.size).toBe(2);
});
