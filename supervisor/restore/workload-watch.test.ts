import { asChecks } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { formatRunningWorkload } from "../../api/messages/restored-workload.ts";
import { ok } from "../../lib/core/result.ts";
import { generateP256KeyPair } from "../../lib/pki/issue.ts";
import { x509 } from "../../lib/pki/x509.ts";
import { createInMemoryState } from "../../state/open.ts";
import { type RestoreRecord, recordRestoreTime, writeRestoreRecord } from "../../state/restored.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { buildPersistentVolume } from "../../test/support/fake-volumes-api.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { readClusterStateForBackup } from "../backup/cluster-facts.ts";
import { MISSING_VOLUMES_PATH } from "../volumes/missing.ts";
import { readRestoreProgress } from "./progress.ts";
import { createRestoredWorkloadWatcher } from "./workload-watch.ts";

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

/**
 * Creates a restored cluster with the new machine n1 and the worker w1, and everything running. The fake API server
 * returns one object per page.
 */
function setUpRestoredCluster(notRunning: readonly string[] = [], record?: RestoreRecord) {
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
  const k0s = fakeK0s();
  const host = fakeHost({ nowMs: NOW_MS, files, programs: { k0s: k0s.program } });
  const datastore = { isFull: false };
  host.setHttp(async ({ url, post }) => {
    if (post !== undefined && datastore.isFull)
      return ok({ url, status: 500, body: Buffer.from('{"message":"etcdserver: mvcc: database space exceeded"}') });
    const { pathname, searchParams } = new URL(url);
    const [all, at] = [lists[pathname.split("/").at(-1) ?? ""] ?? [], Number(searchParams.get("continue"))];
    const page = { items: all.slice(at, at + 1), metadata: { continue: at + 1 < all.length ? `${at + 1}` : "" } };
    return ok({ url, status: 200, body: Buffer.from(JSON.stringify(page)) });
  });
  const state = createInMemoryState();
  recordBaseline(state, "role: controller+worker\n");
  state.meta.set("in-service-at-ms", "1");
  const workload = { sinceMs: NOW_MS, notRunning, state: "waiting" } as const;
  writeRestoreRecord(
    state.meta,
    record ?? {
      datastore: "etcd",
      controllers: [],
      former: [],
      firstBoot: { isUnpacked: true },
      workload,
    },
  );
  recordRestoreTime(state.meta, NOW_MS);
  const balancer = { isDown: false };
  const watch = createRestoredWorkloadWatcher({
    host,
    state,
    emit: () => {},
    node: () => ({ name: "n1" }),
    stacks: () => ["shop"],
    isBalancerDown: async () => balancer.isDown,
  });
  const after = async (seconds: number) => {
    await host.clock.sleep(seconds * 1000);
    await watch.round();
    return readRestoreProgress(state.meta);
  };
  return {
    host,
    k0s,
    lists,
    datastore,
    balancer,
    watch,
    after,
    events: () => state.events.last().map(({ kind }) => kind),
  };
}

test("keeps the node degraded until the workloads have run for ten seconds, and ignores later failures", async () => {
  const { lists, watch, after, events } = setUpRestoredCluster();
  expect(asChecks(watch.healthProblems())).toMatchObject([{ name: "restore" }]);
  expect([(await after(0)).state, (await after(9)).state, (await after(1)).state]).toEqual([
    "waiting",
    "waiting",
    "finished",
  ]);
  lists["pods"] = [];
  await after(3600);
  expect([asChecks(watch.healthProblems()), events()]).toEqual([[], ["restore-finished"]]);
});

test("deletes only the pending requests for a kubelet's certificate that lack its Node's address", async () => {
  const { k0s, lists, after } = setUpRestoredCluster();
  async function requestFor(name: string, nodeName: string, ip: string, conditions: readonly object[] = []) {
    const request = await x509.Pkcs10CertificateRequestGenerator.create({
      keys: await generateP256KeyPair(),
      signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
      extensions: [new x509.SubjectAlternativeNameExtension([{ type: "ip", value: ip }])],
    });
    const spec = { username: `system:node:${nodeName}`, request: btoa(request.toString("pem")) };
    return { metadata: { name }, spec, status: { conditions } };
  }
  lists["certificatesigningrequests"] = [
    await requestFor("outdated", "n1", "192.0.2.11"),
    await requestFor("current", "w1", "192.0.2.21"),
    await requestFor("approved", "w1", "192.0.2.11", [{ type: "Approved" }]),
    await requestFor("foreign", "gone", "192.0.2.11"),
    { metadata: { name: "invalid" }, spec: { username: "system:node:w1", request: "eA==" } },
  ];
  const deleted: string[] = [];
  k0s.on("kubectl delete", ({ argv }) => (deleted.push(...argv.filter((word) => word.includes("request/"))), ""));
  expect((await after(0)).missing).toEqual(["Node n1: its kubelet needs a certificate for its new address"]);
  expect(deleted).toEqual(["certificatesigningrequest/outdated"]);
});

test("is not finished until a write has succeeded, even if every workload runs", async () => {
  const { datastore, after } = setUpRestoredCluster();
  datastore.isFull = true;
  await after(0);
  expect(await after(60)).toEqual({
    state: "waiting",
    missing: ["the datastore: a test write failed: etcdserver: mvcc: database space exceeded"],
    hints: ["cctl cluster defrag NODE"],
  });
  datastore.isFull = false;
  expect([(await after(0)).state, (await after(10)).state]).toEqual(["waiting", "finished"]);
});

test("reports a worker that is Ready only in the backup as missing, and suggests commands after ten minutes", async () => {
  const { lists, watch, after, events } = setUpRestoredCluster();
  lists["leases"] = [lease("n1"), lease("w1", BEFORE)];
  expect(await after(599)).toMatchObject({
    state: "waiting",
    missing: [
      "Node w1: its kubelet has not reported",
      "DaemonSet apps/agent: 1 of 2 pods ready (Node w1 has not reported)",
    ],
  });
  for (const seconds of [1, 60]) expect((await after(seconds)).state).toBe("overdue");
  expect(asChecks(watch.healthProblems())[0]?.message).toContain("cctl restart 192.0.2.21 k0sworker");
  expect(asChecks(watch.healthProblems())[0]?.message).toContain("cctl join-token NODE ");
  lists["leases"] = [lease("n1"), lease("w1")];
  for (const seconds of [0, 10]) await after(seconds);
  expect([asChecks(watch.healthProblems()), events()]).toEqual([[], ["restore-overdue", "restore-finished"]]);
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
])("a Deployment whose pod %s is missing", async (_, pods, reasonSuffix) => {
  const { lists, after } = setUpRestoredCluster();
  lists["pods"]?.splice(2, 1, ...pods);
  expect((await after(0)).missing).toEqual([`Deployment apps/web: 0 of 1 pods ready${reasonSuffix}`]);
});

test("waits for pods without an owner and the node's load balancer, but not for Jobs, finished pods or much newer pods", async () => {
  const { lists, balancer, after } = setUpRestoredCluster();
  balancer.isDown = true;
  lists["pods"]?.push(
    pod("bare", undefined, "w1", CRASHING),
    pod("job-a", "Job job", "w1", CRASHING),
    pod("done", undefined, "w1", { phase: "Succeeded" }),
    { ...pod("new", undefined, "w1", CRASHING), metadata: metadata("new", undefined, MUCH_LATER) },
  );
  expect((await after(0)).missing).toEqual([
    "this node's load balancer cannot reach any controller",
    "Pod apps/bare: CrashLoopBackOff",
  ]);
});

test("does not wait for anything that was already down at backup time", async () => {
  const breakSome = (lists: Record<string, object[]>): void => {
    lists["leases"] = [lease("n1"), lease("w1", BEFORE)];
    lists["pods"]?.splice(2, 1, pod("a", "ReplicaSet web-1", "n1", CRASHING));
  };
  const source = setUpRestoredCluster();
  breakSome(source.lists);
  const { notRunning, nodeAddresses } = await readClusterStateForBackup(source.host);
  expect(nodeAddresses).toContain("192.0.2.21");
  expect(notRunning).toEqual(["Node w1", "Deployment apps/web"]);
  const { lists, after } = setUpRestoredCluster(notRunning);
  breakSome(lists);
  expect((await after(0)).missing).toEqual([]);
  expect(formatRunningWorkload(await after(10))).toMatch(/except for what was already down.*Node w1.*apps\/web/);
});

test("waits for one pod of a workload that was only partly ready at backup time", async () => {
  const replicasets = [{ metadata: metadata("web-1", "Deployment web"), spec: { replicas: 3 } }];
  const source = setUpRestoredCluster();
  source.lists["replicasets"] = replicasets;
  const { lists, after } = setUpRestoredCluster((await readClusterStateForBackup(source.host)).notRunning);
  lists["replicasets"] = replicasets;
  expect((await after(0)).missing).toEqual([]);
  lists["pods"]?.pop();
  expect((await after(0)).missing).toEqual(["Deployment apps/web: 0 of 3 pods ready"]);
});

test("counts the pods of all revisions of a Deployment that is stuck in a rollout", async () => {
  const { lists, after } = setUpRestoredCluster();
  const listRevisions = (desired: string) =>
    ["web-1", "web-2"].map((name) => ({
      metadata: {
        ...metadata(name, "Deployment web"),
        annotations: { "deployment.kubernetes.io/desired-replicas": desired },
      },
      spec: { replicas: 1 },
    }));
  lists["pods"]?.push(pod("web-2-a", "ReplicaSet web-2", "n1", CRASHING));
  lists["replicasets"] = listRevisions("2");
  expect((await after(0)).missing).toEqual(["Deployment apps/web: 1 of 2 pods ready (CrashLoopBackOff)"]);
  lists["replicasets"] = listRevisions("1");
  expect((await after(0)).missing).toEqual([]);
});

/** The StatefulSet's first pod needs a volume of the lost controller n2, so its second pod is never created. */
function setUpLostVolume(recovery: { readonly isRecovery?: true }) {
  const workload = { sinceMs: NOW_MS, notRunning: [], state: "waiting", ...recovery } as const;
  const cluster = setUpRestoredCluster([], { datastore: "etcd", controllers: ["n1", "N2"], former: [], workload });
  const addPending = (name: string, owner: string | undefined, holder: string): void => {
    const spec = { volumes: [{ persistentVolumeClaim: { claimName: name } }] };
    cluster.lists["pods"]?.push({ metadata: metadata(name, owner), spec });
    (cluster.lists["persistentvolumes"] ??= []).push(buildPersistentVolume(`pvc-${name}`, `apps/${name}`, holder));
  };
  cluster.lists["statefulsets"] = [{ metadata: metadata("db"), spec: { replicas: 3 } }];
  addPending("db-0", "StatefulSet db", "n2");
  addPending("notes", undefined, "n2");
  return { ...cluster, addPending };
}

test("a recovery names the pods whose volumes were on a lost controller, and does not wait for them", async () => {
  const { after } = setUpLostVolume({ isRecovery: true });
  await after(0);
  expect(await after(10)).toMatchObject({ state: "finished", stranded: ["Pod apps/db-0", "Pod apps/notes"] });
});

test("a recovery still waits for a pod whose volume is on a remaining node", async () => {
  const { after, addPending } = setUpLostVolume({ isRecovery: true });
  addPending("db-1", "StatefulSet db", "n1");
  expect((await after(0)).missing).toEqual(["StatefulSet apps/db: 0 of 3 pods ready (not ready)"]);
});

test("the restore of an ordinary backup waits for pods whose volumes are on another controller", async () => {
  expect((await setUpLostVolume({}).after(0)).missing).toHaveLength(2);
});

test("names the missing directory that a restored pod waits for, but not one without a pod", async () => {
  const { host, after } = setUpLostVolume({});
  const lost = ["notes", "unused"].map((claim) => ({ name: `apps/${claim}`, path: `/var/lib/volumes/${claim}` }));
  host.put(MISSING_VOLUMES_PATH, JSON.stringify(lost));
  expect((await after(0)).missing.slice(2)).toEqual([
    "volume claim apps/notes: its directory /var/lib/volumes/notes is missing",
  ]);
});

function setUpRehearsal(notRunning: readonly string[]) {
  const rehearsal = {
    of: { cluster: "shop", backupAt: "" },
    plan: { blocked: [], reachable: [], untested: [] },
    documentSha256: "",
    rules: "",
  };
  const workload = { sinceMs: NOW_MS, notRunning, state: "waiting" } as const;
  return setUpRestoredCluster([], { datastore: "etcd", controllers: [], former: [], workload, rehearsal });
}

const MANIFEST_PATH = "/var/lib/k0s/manifests/shop/web.yaml";
const WEB = { apiVersion: "apps/v1", kind: "Deployment", metadata: metadata("web"), spec: { replicas: 2 } };

test("a rehearsal only names a workload that was already down and is not from the document", async () => {
  const { lists, after } = setUpRehearsal(["Deployment apps/web"]);
  lists["deployments"] = [WEB];
  lists["pods"]?.splice(2, 1, pod("a", "ReplicaSet web-1", "n1", CRASHING));
  await after(0);
  expect(await after(10)).toMatchObject({ state: "finished", alreadyDown: ["Deployment apps/web"] });
});

test("a rehearsal waits for an add-on and a workload of the document that the backup lacks", async () => {
  const { host, after } = setUpRehearsal([]);
  host.put(MANIFEST_PATH, JSON.stringify(WEB));
  host.put("/etc/k0s/k0s.yaml", "spec: { extensions: { helm: { charts: [{ name: db, namespace: apps }] } } }");
  expect((await after(0)).missing).toEqual(["add-on db: not installed", "Deployment apps/web: not found"]);
});

test.each(["Deployment apps/web", "Deployment apps/web (partly)"])(
  "a rehearsal waits for a workload that the backup lists as %p, and suggests an older copy",
  async (key) => {
    const { host, lists, after } = setUpRehearsal([key]);
    host.put(MANIFEST_PATH, JSON.stringify(WEB));
    lists["deployments"] = [WEB];
    lists["replicasets"] = [{ metadata: metadata("web-1", "Deployment web"), spec: { replicas: 2 } }];
    lists["pods"]?.push(pod("web-1-b", "ReplicaSet web-1", "n1", CRASHING));
    await after(0);
    expect(await after(10)).toMatchObject({
      state: "waiting",
      missing: ["Deployment apps/web: 1 of 2 pods ready (CrashLoopBackOff)"],
      hints: [expect.stringMatching(/^already down when the backup was made: Deployment apps\/web; .*older copy/)],
    });
  },
);

test("a rehearsal does not wait for further replicas that cannot be scheduled, and suggests nothing for workers", async () => {
  const { lists, after } = setUpRehearsal([]);
  const unschedulable = (name: string) => ({
    metadata: metadata(name, "ReplicaSet web-1"),
    status: { conditions: [{ type: "PodScheduled", reason: "Unschedulable" }] },
  });
  lists["replicasets"] = [{ metadata: metadata("web-1", "Deployment web"), spec: { replicas: 2 } }];
  lists["daemonsets"] = [];
  lists["leases"] = [lease("n1")];
  lists["pods"] = [unschedulable("web-1-a"), unschedulable("web-1-b")];
  expect(await after(0)).toMatchObject({
    missing: ["Node w1: its kubelet has not reported", "Deployment apps/web: 0 of 2 pods ready (Unschedulable)"],
    hints: [],
  });
  lists["nodes"] = [node("n1")];
  lists["pods"] = [pod("web-1-a", "ReplicaSet web-1", "n1"), unschedulable("web-1-b")];
  await after(20);
  expect(await after(10)).toMatchObject({ state: "finished", stranded: ["Pod apps/web-1-b"], durationSeconds: 30 });
});
