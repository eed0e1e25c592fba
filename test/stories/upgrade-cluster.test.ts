/** Tests upgrading three controllers and two workers with one command. */
import { afterAll, afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { ON_DEMAND_BACKUP_DIR } from "../../supervisor/backup/model.ts";
import { installFakeBackups } from "../support/fake-backups.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";
import {
  createTempBundleDirectory,
  type FakeSlots,
  installFakeSlots,
  NEW_STORY_RELEASE,
  PRE_UPGRADE_BACKUP,
  type StoryCluster,
  createStoryCluster,
} from "./story-upgrades.ts";

// Five nodes each use TLS, and virtual machines may be running on the same host.
setDefaultTimeout(180_000);

const ROLES = { c1: "controller", c2: "controller", c3: "controller+worker", w1: "worker", w2: "worker" } as const;
type Name = keyof typeof ROLES;
const NAMES = Object.keys(ROLES) as readonly Name[];

const bundles = createTempBundleDirectory();
const file = bundles.write(NEW_STORY_RELEASE);
const minor = bundles.write({ ...NEW_STORY_RELEASE, version: "2.0.0", k0sVersion: "v1.37.0+k0s.0" });
afterAll(() => bundles[Symbol.dispose]());

let nodes: Record<Name, StoryNode & { readonly slots: FakeSlots }>;
let cluster: StoryCluster;
let operator: FakeHost;
/** The nodes that booted, in order, each with the nodes that were cordoned at that time. */
let boots: string[];
/** Hooks that run while a node reboots. A returned string is the reason why its trial boot fails. */
let duringReboot: Partial<Record<Name, () => string | void | Promise<void>>>;

async function cctl(line: string, options: CctlRunOptions = {}): Promise<CctlResult> {
  const result = await runCctl(operator, line.replace("FILE", file).split(" "), options);
  const short = (text: string): string => text.replaceAll(/ \(127\.0\.0\.1:\d+\)/g, "");
  return { ...result, out: short(result.out), err: short(result.err) };
}

const cordoned = (): string[] => [...cluster.kube.nodes].filter(([, node]) => node.unschedulable).map(([name]) => name);
const holder = (): unknown => cluster.kube.lease?.["holderIdentity"];
const touched = (): Name[] =>
  NAMES.filter((name) => nodes[name].state.operations.list().some(({ kind }) => kind === "stage"));

beforeEach(async () => {
  operator = fakeHost({ nowMs: Date.now() });
  cluster = createStoryCluster(["c1", "c2", "c3"], ["c3", "w1", "w2"]);
  boots = [];
  duringReboot = {};
  await cctl("pki init");
  const entries = [];
  for (const name of NAMES) {
    const node = await startStoryNode();
    await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
    const role = ROLES[name];
    const more = role === "worker" ? "join: { tokenFrom: { file: /etc/corium/secrets/token } }" : "";
    node.bootstrap(
      `role: ${role}\nnode: { name: ${name} }\ncluster: { name: shop, endpoint: api.example.com }\n${more}\n`,
    );
    Object.assign(node.k0s, cluster);
    const slots = installFakeSlots(node);
    slots.onTrial = async () => {
      boots.push([name, ...cordoned().map((one) => `-${one}`)].join(" "));
      return (await duringReboot[name]?.()) ?? undefined;
    };
    entries.push([name, { ...node, slots }]);
  }
  nodes = Object.fromEntries(entries) as typeof nodes;
});
afterEach(() => Promise.all(NAMES.map((name) => nodes[name].close())));

test("upgrades controllers first with the leader last, drains nodes that run pods, and a rerun does nothing", async () => {
  cluster.kube.pods = [{ namespace: "shop", name: "web", node: "w1" }];
  duringReboot.w1 = () => (cluster.kube.pods[0]?.node === "w1" ? "its pod is still there" : undefined);
  const result = await cctl("upgrade w1 c1 c2 c3 w2 FILE", { answers: ["y"] });
  expect(result.out).toContain("one at a time: c2, c3, c1 (leader), w1, w2\n");
  expect(result.out).toMatch(/plan for c3, w1, w2\n {2}cluster shop\n(.*\n){3} {2}the node is drained first\n/);
  expect(result.err.match(/\[y\/N\]/g)).toHaveLength(1);
  expect(boots).toEqual(["c2", "c3 -c3", "c1", "w1 -w1", "w2 -w2"]);
  expect([result.status, cordoned(), holder()]).toEqual([0, [], ""]);

  const again = await cctl("upgrade w1 c1 c2 c3 w2 FILE");
  expect([again.status, boots.length]).toEqual([0, 5]);
});

test("after an election the new leader is last", async () => {
  duringReboot.c2 = () => void (cluster.controlPlane.leader = "c3");
  await cctl("upgrade c1 c2 c3 FILE --yes --no-drain");
  expect(boots).toEqual(["c2", "c1", "c3"]);
});

test("stops at the first failure and reports each node, and a rerun skips finished nodes", async () => {
  duringReboot.c3 = () => "k0s did not answer";
  const result = await cctl("upgrade c1 c2 c3 w1 FILE --yes");
  expect(result.err).toContain("k0s did not answer\n");
  expect(result.err).toContain(
    "  c1: not changed\n  c2: done\n  c3: failed and rolled back to the old release\n  w1: not changed\n",
  );
  expect(result.err).toContain("hint: fix the cause, then run the command again with --retry-failed;");
  expect([result.status, touched(), cordoned(), holder()]).toEqual([1, ["c2", "c3"], [], ""]);

  duringReboot = {};
  const refused = await cctl("upgrade c1 c2 c3 w1 FILE --yes");
  expect(refused.err).toStartWith("cctl: c3 did not accept the release; no node was changed\n");
  expect(touched()).toEqual(["c2", "c3"]);
  const again = await cctl("upgrade c1 c2 c3 w1 FILE --yes --retry-failed -o json");
  const outcomes = (JSON.parse(again.out) as { outcome: string }[]).map(({ outcome }) => outcome);
  expect(outcomes).toEqual(["good", "unchanged", "good", "good"]);
});

test("after a staged release rolls back, the hint asks for the bundle, and following it finishes the upgrade", async () => {
  await cctl("upgrade c1 c2 c3 FILE --stage-only --yes");
  duringReboot.c3 = () => "k0s did not answer";
  expect((await cctl("upgrade c1 c2 c3 --yes")).err).toContain("again with the bundle and --retry-failed;");
  duringReboot = {};
  expect((await cctl("upgrade c1 c2 c3 FILE --yes --retry-failed")).status).toBe(0);
});

test("a release staged on all nodes can be started without the bundle, even after a partial run", async () => {
  expect((await cctl("upgrade c1 c2 c3 FILE --stage-only --yes")).status).toBe(0);
  expect([boots, holder()]).toEqual([[], undefined]);
  await cctl("upgrade c2 --yes");
  expect((await cctl("upgrade c1 c2 c3 --yes")).status).toBe(0);
  expect(boots).toEqual(["c2", "c3 -c3", "c1"]);
});

test("a disruption budget that blocks the drain cancels the upgrade and uncordons the node", async () => {
  cluster.kube.pods = [{ namespace: "shop", name: "db", node: "w1", labels: { app: "db" } }];
  cluster.kube.budgets = [{ namespace: "shop", name: "one", selector: { matchLabels: { app: "db" } }, allowed: 0 }];
  const result = await cctl("upgrade w1 w2 FILE --via c1 --yes");
  expect(result.err).toContain("pod shop/db is protected by PodDisruptionBudget shop/one");
  expect(result.err).toContain("  w1: release staged; still running the old release\n  w2: not changed\n");
  expect([result.status, boots, cordoned(), holder()]).toEqual([1, [], [], ""]);
});

test("a node that was already cordoned stays cordoned", async () => {
  await cctl("cordon c1 --node w1");
  expect((await cctl("upgrade w1 w2 FILE --via c1 --yes")).status).toBe(0);
  expect([boots, cordoned()]).toEqual([["w1 -w1", "w2 -w1 -w2"], ["w1"]]);
});

test("reboots no controller while another is dead, unless --ignore-cluster is given", async () => {
  cluster.controlPlane.silent = ["c3"];
  const result = await cctl("upgrade c1 c2 FILE --yes");
  expect(result.err).toContain("cannot safely take c2 down now: no heartbeat from c3");
  expect([result.status, touched()]).toEqual([1, []]);
  cluster.kube.failure = { exitCode: 1, stderr: "Error from server: etcdserver: request timed out\n" };
  expect((await cctl("upgrade c1 FILE --yes")).err).toContain("--ignore-cluster");
  expect((await cctl("upgrade c1 FILE --yes --ignore-cluster")).status).toBe(0);
});

test("stops before the next reboot if a controller dies midway", async () => {
  duringReboot.c2 = () => void (cluster.controlPlane.silent = ["c1"]);
  const result = await cctl("upgrade c2 c3 FILE --yes");
  expect(result.err).toContain("cannot safely take c3 down now: no heartbeat from c1");
  expect([boots, cordoned(), holder()]).toEqual([["c2"], [], ""]);
});

test("starts the next controller only when the virtual IP has a holder", async () => {
  let hasHolder = false;
  for (const { services } of Object.values(nodes)) {
    const node = services.status.node.bind(services.status);
    const ha = () => ({ vip: "192.0.2.100", holder: false, state: hasHolder ? "elsewhere" : "unheld" });
    Object.assign(services.status, { recent: async () => ({ ...(await node()), ha: ha() }) });
  }
  const result = await cctl("upgrade c1 c2 FILE --yes");
  expect([result.err, boots]).toEqual([expect.stringContaining("192.0.2.100 has no holder"), ["c2"]]);
  hasHolder = true;
  expect((await cctl("upgrade c1 c3 FILE --yes")).status).toBe(0);
});

test("refuses to give a worker a newer k0s than its controllers, all of which must be named", async () => {
  const refused = async (line: string): Promise<string> => (await cctl(`upgrade ${line} ${minor} --yes`)).err;
  expect(await refused("w1")).toContain("not all of its controllers are listed");
  expect(await refused("c1 c2 w1")).toContain("not all of its controllers are listed");
  expect(await refused("c1 c2 w1 --via c3")).toContain("v1.36.3+k0s.2 on its controller c3");
  expect(touched()).toEqual([]);
  await cctl("backup key");
  expect((await cctl(`upgrade c1 c2 c3 w1 ${minor} --yes`)).status).toBe(0);
});

test("before a minor version upgrade, only the first controller makes a backup, for the operator's key", async () => {
  const backups = () => NAMES.flatMap((name) => nodes[name].slots.backedUpFor?.map((key) => `${name} ${key}\n`) ?? []);
  const all = `upgrade c1 c2 c3 ${minor}`;
  expect((await cctl(`${all} --dry-run --no-backup`)).out).toContain("skipping the backup: --no-backup was passed\n");
  const dry = await cctl(`${all} --dry-run`);
  expect([dry.out, dry.err]).toEqual([expect.stringContaining("c2 first creates a backup in /backups"), ""]);
  await cctl("backup key");
  const { machine, state, services } = nodes.c2;
  Object.assign(services, { backups: installFakeBackups(machine, state).ports });
  machine.put(`${ON_DEMAND_BACKUP_DIR}/${PRE_UPGRADE_BACKUP}`, "the old cluster");
  duringReboot.c3 = () => "it fails once";
  expect((await cctl(`${all} --yes`)).out).toContain(`c2: saved the backup of 1.0.0 as ${PRE_UPGRADE_BACKUP}\n`);
  expect(operator.text(PRE_UPGRADE_BACKUP)).toBe("the old cluster");
  duringReboot = {};
  const rest = await cctl(`${all} --yes --retry-failed`);
  expect([rest.status, rest.out]).toEqual([
    0,
    expect.stringContaining("skipping the backup: a controller already runs that minor"),
  ]);
  expect(backups()).toEqual([`c2 ${(await cctl("backup key")).out}`]);
});

test("sends no backup fields to a node that would not make a backup", async () => {
  expect((await cctl("upgrade c1 FILE --yes --stage-only")).status).toBe(0);
  expect((await cctl("upgrade c1 --yes --no-backup")).status).toBe(0);
  expect((await cctl("upgrade c2 c3 FILE --yes")).status).toBe(0);
  expect(NAMES.flatMap((name) => nodes[name].slots.told).filter((field) => /backup/i.test(field))).toEqual([]);
});

test("starting a staged minor version makes a backup, although the node had no key before", async () => {
  expect((await cctl(`upgrade c1 c2 c3 ${minor} --yes --stage-only`)).status).toBe(0);
  await cctl("backup key");
  // These nodes serve no backups, and a download that fails must not leave the cluster on two versions.
  expect(await cctl("upgrade c1 c2 c3 --yes")).toMatchObject({
    status: 0,
    err: expect.stringContaining(`cctl backup fetch c2 ${PRE_UPGRADE_BACKUP}`),
  });
  expect(nodes.c2.slots.backedUpFor).toHaveLength(1);
});

test("notes that a worker without a controller is not drained, and refuses a worker of another cluster", async () => {
  expect((await cctl("upgrade w1 FILE --dry-run")).out).toContain(
    "the node is not drained: no controller was specified",
  );
  cluster.kube.nodes.delete("w2");
  expect((await cctl("upgrade c1 w2 FILE --yes")).err).toContain("w2 is not a member of the same cluster as c1");
});

test("refuses --via another site's controller for a worker that reports no cluster ID", async () => {
  for (const [file, name] of [
    ["shop", "c1"],
    ["shop@2", "w1"],
  ] as const) {
    const machines = { [name]: { fingerprint: nodes[name].fingerprint, wasInService: true } };
    operator.put(`/home/ann/.corium/clusters/${file}.json`, JSON.stringify({ machines }));
  }
  expect((await cctl("upgrade w1 FILE --via c1 --yes")).err).toContain("is not a member of the same cluster");
  expect(touched()).toEqual([]);
});

test("the Lease blocks other upgrades even after Ctrl-C, and rerunning the command resumes and cleans up", async () => {
  await cctl("pki issue --to /bob --name bob --role admin");
  const interrupt = new AbortController();
  const booted = Promise.withResolvers<void>();
  duringReboot.c3 = () => (interrupt.abort(), booted.promise);
  const interrupted = await cctl("upgrade c3 c1 FILE --yes", { signal: interrupt.signal });
  expect(interrupted.err).toContain("the upgrade Lease is still held");
  expect(interrupted.err).toContain("  c3: unknown; the node continues on its own\n  c1: not changed\n");
  expect(cordoned()).toEqual(["c3"]);

  for (const store of ["/bob", "/home/ann/.corium"]) {
    const other = await cctl(`--dir ${store} upgrade c2 FILE --yes`);
    expect([other.status, other.err]).toEqual([1, expect.stringMatching(/operator ann .*is upgrading this cluster/)]);
  }
  booted.resolve();
  expect((await cctl("upgrade c3 c1 FILE --yes")).status).toBe(0);
  expect([boots, cordoned(), holder()]).toEqual([["c3 -c3", "c1"], [], ""]);
});

test("another controller renews and releases the Lease if the first one becomes unreachable", async () => {
  duringReboot.w1 = () => void nodes.c1.k0s.on("*", { exitCode: 1, stderr: "connection refused\n" });
  const result = await cctl("upgrade w1 w2 FILE --via c1 --via c2 --yes");
  expect([result.status, boots, cordoned(), holder()]).toEqual([0, ["w1 -w1", "w2 -w2"], [], ""]);
});

test("reboots no controller if another dies during its drain", async () => {
  nodes.c1.k0s.on("kubectl drain", () => void (cluster.controlPlane.silent = ["c2"]));
  const result = await cctl("upgrade c3 FILE --via c1 --yes");
  expect(result.err).toContain("cannot safely take c3 down now: no heartbeat from c2");
  expect([touched(), boots, cordoned(), holder()]).toEqual([["c3"], [], [], ""]);
});

test("--parallel drains workers in turn and reboots them together, and reports each if one rolls back", async () => {
  cluster.kube.nodes.set("w3", { isReady: true, annotations: {} });
  const bothAreRebooting = Promise.withResolvers<void>();
  const waitForOther = (): Promise<void> => {
    if (boots.length === 2) bothAreRebooting.resolve();
    return bothAreRebooting.promise;
  };
  duringReboot = { w1: waitForOther, w2: waitForOther };
  const { onTrial } = nodes.w1.slots;
  nodes.w1.slots.onTrial = async () => (await onTrial()) ?? "k0s did not answer";
  const result = await cctl("upgrade w1 w2 FILE --via c1 --parallel 2 --yes");
  expect(result.out).toContain("together: w1, w2\n");
  expect(result.err).toContain("  w1: failed and rolled back to the old release\n  w2: done\n");
  expect([boots.toSorted(), cordoned(), holder()]).toEqual([["w1 -w1 -w2", "w2 -w1 -w2"], [], ""]);
});

test("--parallel reboots no worker of a batch if one of them cannot be drained", async () => {
  cluster.kube.nodes.set("w3", { isReady: true, annotations: {} });
  cluster.kube.pods = [{ namespace: "shop", name: "db", node: "w2", labels: { app: "db" } }];
  cluster.kube.budgets = [{ namespace: "shop", name: "one", selector: { matchLabels: { app: "db" } }, allowed: 0 }];
  expect((await cctl("upgrade w1 w2 FILE --parallel 0")).status).toBe(2);
  const result = await cctl("upgrade w1 w2 FILE --via c1 --parallel 2 --yes -o json");
  expect(JSON.parse(result.out)).toMatchObject([{ outcome: "staged" }, { outcome: "staged" }]);
  expect([result.status, boots, cordoned(), holder()]).toEqual([1, [], [], ""]);
});
