import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { memoryState } from "../../state/open.ts";
import { dateRestore, recordRestored } from "../../state/restored.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { readClusterFacts } from "../backup/cluster-facts.ts";
import { readProgress } from "./progress.ts";
import { restoreWatcher } from "./workload-watch.ts";

const NOW_MS = Date.UTC(2026, 2, 1, 12);
const [BEFORE, AFTER, MUCH_LATER] = [-3600, 5, 3600].map((seconds) => new Date(NOW_MS + seconds * 1000).toISOString());
const ADMIN = `clusters: [{cluster: {server: "https://localhost:6443", certificate-authority-data: Y2E=}}]
users: [{user: {client-certificate: /k.pem, client-key: /k.pem}}]
`;

const metadata = (name: string, owner?: string, creationTimestamp = BEFORE) => ({
  name,
  namespace: "apps",
  creationTimestamp,
  ownerReferences:
    owner === undefined ? [] : [{ kind: owner.split(" ")[0], name: owner.split(" ")[1], controller: true }],
});
const node = (name: string) => ({
  metadata: { name, creationTimestamp: BEFORE },
  status: {
    addresses: [{ type: "InternalIP", address: "192.0.2.21" }],
    conditions: [{ type: "Ready", status: "True", lastHeartbeatTime: BEFORE }],
  },
});
const lease = (name: string, renewTime = AFTER) => ({ metadata: { name }, spec: { renewTime } });
const running = (startedAt = AFTER) => ({
  conditions: [{ type: "Ready", status: "True" }],
  containerStatuses: [{ state: { running: { startedAt } } }],
});
const CRASHING = { containerStatuses: [{ state: { waiting: { reason: "CrashLoopBackOff" } } }] };
const pod = (name: string, owner: string | undefined, nodeName: string, status: object = running()) => ({
  metadata: metadata(name, owner),
  spec: { nodeName },
  status,
});

/** The new machine n1 and the worker w1, with everything running. The API server sends one object a page. */
function restored(notRunning: readonly string[] = []) {
  const lists: Record<string, object[]> = {
    nodes: [node("n1"), node("w1")],
    leases: [lease("n1"), lease("w1")],
    replicasets: [{ metadata: metadata("web-1", "Deployment web"), spec: { replicas: 1 } }],
    statefulsets: [],
    daemonsets: [{ metadata: metadata("agent"), status: { desiredNumberScheduled: 2 } }],
    pods: [
      pod("agent-a", "DaemonSet agent", "n1"),
      pod("agent-b", "DaemonSet agent", "w1", running(BEFORE)),
      pod("web-1-a", "ReplicaSet web-1", "n1"),
    ],
  };
  const files = {
    "/var/lib/k0s/pki/admin.conf": ADMIN,
    "/k.pem": "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n",
  };
  const host = fakeHost({ nowMs: NOW_MS, files, programs: { k0s: () => ({ exitCode: 1 }) } });
  host.setHttp(async ({ url }) => {
    const { pathname, searchParams } = new URL(url);
    const [all, at] = [lists[pathname.split("/").at(-1) ?? ""] ?? [], Number(searchParams.get("continue"))];
    const page = { items: all.slice(at, at + 1), metadata: { continue: at + 1 < all.length ? `${at + 1}` : "" } };
    return ok({ url, status: 200, body: Buffer.from(JSON.stringify(page)) });
  });
  const state = memoryState();
  recordBaseline(state, "role: controller+worker\n");
  state.meta.set("in-service-at-ms", "1");
  const workload = { sinceMs: NOW_MS, notRunning, state: "waiting" } as const;
  recordRestored(state.meta, {
    datastore: "etcd",
    controllers: [],
    former: [],
    firstBoot: { isUnpacked: true },
    workload,
  });
  dateRestore(state.meta, NOW_MS);
  const balancer = { isDown: false };
  const watch = restoreWatcher({
    host,
    state,
    say: () => {},
    node: () => ({ name: "n1" }),
    isBalancerDown: async () => balancer.isDown,
  });
  const after = async (seconds: number) => {
    await host.clock.sleep(seconds * 1000);
    await watch.round();
    return readProgress(state.meta);
  };
  return { host, lists, balancer, watch, after, events: () => state.events.last().map(({ kind }) => kind) };
}

test("the node is degraded until the workload has run for ten seconds, and later failures are not the restore's", async () => {
  const { lists, watch, after, events } = restored();
  expect(watch.troubles()).toMatchObject([{ name: "restore" }]);
  expect([(await after(0)).state, (await after(9)).state, (await after(1)).state]).toEqual([
    "waiting",
    "waiting",
    "finished",
  ]);
  lists["pods"] = [];
  await after(3600);
  expect([watch.troubles(), events()]).toEqual([[], ["restore-finished"]]);
});

test("a worker that is Ready only in the backup is missing; after ten minutes an event and status give the commands", async () => {
  const { lists, watch, after, events } = restored();
  lists["leases"] = [lease("n1"), lease("w1", BEFORE)];
  expect(await after(599)).toMatchObject({
    state: "waiting",
    missing: [
      "Node w1: its kubelet has not reported",
      "DaemonSet apps/agent: 1 of 2 pods ready (Node w1 has not reported)",
    ],
  });
  for (const seconds of [1, 60]) expect((await after(seconds)).state).toBe("overdue");
  expect(watch.troubles()[0]?.message).toContain("cctl restart 192.0.2.21 k0sworker");
  lists["leases"] = [lease("n1"), lease("w1")];
  for (const seconds of [0, 10]) await after(seconds);
  expect([watch.troubles(), events()]).toEqual([[], ["restore-overdue", "restore-finished"]]);
});

test.each([
  [
    "runs only in the backup",
    [pod("a", "ReplicaSet web-1", "n1", running(BEFORE))],
    " (not started on this machine yet)",
  ],
  ["is on a former controller", [pod("a", "ReplicaSet web-1", "c2")], " (Node c2 has not reported)"],
  ["crashes", [pod("a", "ReplicaSet web-1", "w1", CRASHING)], " (CrashLoopBackOff)"],
  ["was deleted and not replaced yet", [], ""],
])("a Deployment whose pod %s is missing", async (_, pods, why) => {
  const { lists, after } = restored();
  lists["pods"]?.splice(2, 1, ...pods);
  expect((await after(0)).missing).toEqual([`Deployment apps/web: 0 of 1 pods ready${why}`]);
});

test("a pod without an owner and this node's balancer count; Jobs, ended pods and much later pods do not", async () => {
  const { lists, balancer, after } = restored();
  balancer.isDown = true;
  lists["pods"]?.push(
    pod("bare", undefined, "w1", CRASHING),
    pod("job-a", "Job job", "w1", CRASHING),
    pod("done", undefined, "w1", { phase: "Succeeded" }),
    { ...pod("new", undefined, "w1", CRASHING), metadata: metadata("new", undefined, MUCH_LATER) },
  );
  expect((await after(0)).missing).toEqual([
    "this node's load balancer reaches no controller",
    "Pod apps/bare: CrashLoopBackOff",
  ]);
});

test("what was down when the backup was made is recorded, and not waited for", async () => {
  const breakSome = (lists: Record<string, object[]>): void => {
    lists["leases"] = [lease("n1"), lease("w1", BEFORE)];
    lists["pods"]?.splice(2, 1, pod("a", "ReplicaSet web-1", "n1", CRASHING));
  };
  const source = restored();
  breakSome(source.lists);
  const { notRunning } = await readClusterFacts(source.host);
  expect(notRunning).toEqual(["Node w1", "Deployment apps/web"]);
  const { lists, after } = restored(notRunning);
  breakSome(lists);
  expect((await after(0)).missing).toEqual([]);
});

test("a workload that had some of its pods when the backup was made needs one of them again", async () => {
  const replicasets = [{ metadata: metadata("web-1", "Deployment web"), spec: { replicas: 3 } }];
  const source = restored();
  source.lists["replicasets"] = replicasets;
  const { lists, after } = restored((await readClusterFacts(source.host)).notRunning);
  lists["replicasets"] = replicasets;
  expect((await after(0)).missing).toEqual([]);
  lists["pods"]?.pop();
  expect((await after(0)).missing).toEqual(["Deployment apps/web: 0 of 3 pods ready"]);
});
