import { describe, expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { recordRestoreTime, type RestoreRecord, writeRestoreRecord } from "../../state/restored.ts";
import { type CapturedObject, createWatchedCluster, loadCapturedCase } from "../../test/support/watched-workloads.ts";

const GRACE = 120;
const PENDING = "workload shop/unschedulable: 0 of 1 pods ready (Unschedulable)";

function pick(objects: readonly CapturedObject[], kind: string): Required<CapturedObject> {
  const found = objects.find((object) => object.kind === kind);
  if (found === undefined) throw new Error(`no ${kind}`);
  return found as Required<CapturedObject>;
}

/** Gives a Deployment and its pod the statuses of another captured case. */
function turnInto(objects: readonly CapturedObject[], name: string): void {
  for (const kind of ["Deployment", "Pod"]) pick(objects, kind).status = pick(loadCapturedCase(name), kind).status;
}

/** Returns the Deployment `running` with a second pod, which has the status of another case. */
function withSecondPod(name: string, replicas: number, status: object = {}): CapturedObject[] {
  const objects = loadCapturedCase("running");
  const second = structuredClone(pick(objects, "Pod"));
  const deployment = pick(objects, "Deployment");
  Object.assign(second.metadata, { name: "second", uid: "second" });
  Object.assign(deployment.spec, { replicas });
  Object.assign(deployment.status, { replicas: 2, updatedReplicas: replicas, ...status });
  return [...objects, { ...second, status: pick(loadCapturedCase(name), "Pod").status }];
}

const buildNamespace = (name: string, value: string): CapturedObject => ({
  kind: "Namespace",
  metadata: { name, labels: { "corium/health": value } },
});

const setNodeReady = (objects: readonly CapturedObject[], status: string, message = ""): void =>
  void (pick(objects, "Node").status = { conditions: [{ type: "Ready", status, message }] });

test("a workload that stays stopped for a restore is a fault, and the recorded command is its fix", async () => {
  const cluster = await createWatchedCluster();
  const objects = loadCapturedCase("running");
  const deployment = pick(objects, "Deployment");
  const { spec, status } = deployment;
  Object.assign(deployment, { spec: { ...spec, replicas: 0 }, status: { observedGeneration: 1 } });
  cluster.add([deployment]);
  expect(await cluster.run(2 * GRACE)).toEqual([]);
  const record = { holder: "volume restore shop/db", command: "cctl go on", replicas: 1 };
  deployment.metadata["annotations"] = { "corium/stopped": JSON.stringify(record) };
  expect(await cluster.run(GRACE)).toEqual([
    "workload shop/running: stopped for an unfinished change: volume restore shop/db",
  ]);
  expect(cluster.watcher.healthProblems()[0]?.fix).toContain("`cctl go on`");
  Object.assign(deployment, { spec, status });
  cluster.objects.push(pick(objects, "Pod"));
  expect(await cluster.run(GRACE)).toEqual([]);
});

describe("the cause", () => {
  test.each([
    ["crash", "CrashLoopBackOff"],
    ["oom", "OOMKilled"],
    ["no-command", "CrashLoopBackOff"],
    ["pull", "ImagePullBackOff"],
    ["unschedulable", "Unschedulable"],
    ["init", "Init:CrashLoopBackOff"],
    ["init-waits", "init container wait-for-db has not finished"],
    ["mount", "FailedMount"],
    ["sandbox", "FailedCreatePodSandBox"],
    ["config", "CreateContainerConfigError"],
    ["probe", "readiness probe fails"],
    ["quota", "FailedCreate: exceeded quota: none"],
    ["quota-set", "FailedCreate: exceeded quota: none"],
    [
      "admission",
      'FailedCreate: violates PodSecurity "restricted:latest"; to allow it, add strict to kubernetes.podSecurity.exemptNamespaces',
    ],
  ])("of the case %s is %s, once the grace period is over", async (name, cause) => {
    const cluster = await createWatchedCluster();
    const [workload] = cluster.add(loadCapturedCase(name));
    expect(await cluster.run(GRACE - 10)).toEqual([]);
    expect(await cluster.run(10)).toEqual([
      `workload ${workload?.metadata.namespace}/${name}: 0 of 1 pods ready (${cause})`,
    ]);
  });

  test.each([
    ["crash-exited", "CrashLoopBackOff"],
    ["oom-exited", "OOMKilled"],
    ["pull-failed", "ImagePullBackOff"],
  ])("stays the same in the passing state %s", async (name, cause) => {
    const cluster = await createWatchedCluster();
    pick(cluster.add(loadCapturedCase("crash")), "Pod").status = pick(loadCapturedCase(name), "Pod").status;
    expect(await cluster.run(GRACE)).toEqual([`workload shop/crash: 0 of 1 pods ready (${cause})`]);
  });

  test("is in the summary, which the console and the alerts show", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("oom"));
    await cluster.run(GRACE);
    expect(cluster.watcher.healthProblems()).toMatchObject([{ summary: "shop/oom is not ready (OOMKilled)" }]);
  });

  test("is the Node, if that is down", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("probe"));
    setNodeReady(cluster.objects, "Unknown");
    expect(await cluster.run(GRACE)).toEqual(["workload shop/probe: 0 of 1 pods ready (Node s1 is down)"]);
    expect(cluster.watcher.report()?.notReady).toMatchObject([{ downNodes: ["s1"] }]);
  });

  test("includes the eviction of the previous pod", async () => {
    const cluster = await createWatchedCluster();
    const pod = pick(cluster.add(loadCapturedCase("unschedulable")), "Pod");
    const conditions = [{ type: "DisruptionTarget", lastTransitionTime: pod.metadata["creationTimestamp"] }];
    cluster.add([{ ...pod, status: { phase: "Failed", reason: "Evicted", conditions } }]);
    expect(await cluster.run(GRACE)).toEqual([PENDING.replace("(", "(Evicted, then ")]);
  });

  test("is that a declared workload does not exist", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("running"), "coredns");
    cluster.objects = [];
    expect(await cluster.run(GRACE)).toEqual(["workload shop/running: Deployment not found"]);
    expect(cluster.watcher.healthProblems()).toMatchObject([{ code: "system-workload-down" }]);
  });
});

describe("a pod without a readiness probe", () => {
  test("that is ready between its crashes neither restarts the grace period nor clears the check", async () => {
    const cluster = await createWatchedCluster();
    const objects = cluster.add(loadCapturedCase("crash"));
    for (let cycle = 0; cycle < 5; cycle += 1) {
      turnInto(objects, "crash");
      await cluster.run(10);
      turnInto(objects, "running");
      await cluster.run(30);
    }
    expect(cluster.listEvents()).toEqual(["workload shop/crash: 0 of 1 pods ready (CrashLoopBackOff)"]);
    expect(await cluster.run(60)).toEqual([]);
    expect(cluster.listEvents().at(-1)).toBe("workload shop/crash is no longer failing");
  });

  test("stays reported while it restarts between two polls", async () => {
    const cluster = await createWatchedCluster();
    const objects = cluster.add(loadCapturedCase("crash"));
    await cluster.run(GRACE);
    turnInto(objects, "running");
    for (const restartCount of [10, 11, 12]) {
      pick(objects, "Pod").status["containerStatuses"] = [{ ready: true, restartCount }];
      expect(await cluster.run(50)).toHaveLength(1);
    }
  });

  test("that stops crashing within the grace period is not reported", async () => {
    const cluster = await createWatchedCluster();
    const objects = cluster.add(loadCapturedCase("crash"));
    await cluster.run(GRACE - 10);
    turnInto(objects, "running");
    await cluster.run(GRACE);
    expect(cluster.listEvents()).toEqual([]);
  });

  test("counts as not ready for cluster apply until it has run for a while without a restart", async () => {
    const cluster = await createWatchedCluster();
    const { status } = pick(cluster.add(loadCapturedCase("running")), "Pod");
    await cluster.run(10);
    status["containerStatuses"] = [{ ready: true, restartCount: 1 }];
    await cluster.run(10);
    expect(cluster.watcher.report()?.notReady).toMatchObject([{ message: "1 of 1 pods ready, but not yet for 15 s" }]);
    await cluster.run(10);
    expect(cluster.watcher.report()).toEqual({ notReady: [] });
  });
});

describe("no fault is", () => {
  test("a workload that is scaled to zero", async () => {
    const cluster = await createWatchedCluster();
    pick(cluster.add(loadCapturedCase("unschedulable")), "StatefulSet").spec["replicas"] = 0;
    expect(await cluster.run(600)).toEqual([]);
  });

  test("a stuck rollout whose old pod is ready, although cluster apply waits for it", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(withSecondPod("pull", 1));
    expect(await cluster.run(600)).toEqual([]);
    expect(cluster.watcher.report()?.notReady).toMatchObject([
      { message: "the rollout has not finished (ImagePullBackOff)" },
    ]);
  });

  test("a long rollout with some pods ready, until it stops making progress", async () => {
    const cluster = await createWatchedCluster();
    const { status } = pick(cluster.add(withSecondPod("probe", 2)), "Deployment");
    for (const updatedReplicas of [0, 1, 2]) {
      Object.assign(status, { updatedReplicas });
      expect(await cluster.run(240)).toEqual([]);
    }
    expect(await cluster.run(60)).toEqual(["workload shop/running: 1 of 2 pods ready (readiness probe fails)"]);
  });

  test("a startup probe, for the first ten minutes", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("startup"));
    expect(await cluster.run(600)).toEqual([]);
    expect(await cluster.run(GRACE)).toEqual([
      "workload shop/startup: 0 of 1 pods ready (waiting for its startup probe)",
    ]);
  });

  test("a drain, until the Node is uncordoned", async () => {
    const cluster = await createWatchedCluster();
    cluster.add([...loadCapturedCase("unschedulable"), ...loadCapturedCase("probe")]);
    pick(cluster.objects, "Node").spec["unschedulable"] = true;
    expect(await cluster.run(600)).toEqual([]);
    expect(cluster.watcher.report()?.notReady).toMatchObject([{ isDrained: true }, { isDrained: true }]);
    pick(cluster.objects, "Node").spec["unschedulable"] = false;
    expect(await cluster.run(GRACE)).toContain(PENDING);
  });

  test("a cordoned Node that reboots", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("probe"));
    pick(cluster.objects, "Node").spec["unschedulable"] = true;
    setNodeReady(cluster.objects, "Unknown");
    expect(await cluster.run(600)).toEqual([]);
  });

  test("a cluster without a worker", async () => {
    const cluster = await createWatchedCluster();
    cluster.objects = [];
    cluster.add(loadCapturedCase("unschedulable"));
    expect(await cluster.run(600)).toEqual([]);
  });

  test("a pod that waits for the operator's CNI, unlike a CNI that crashes", async () => {
    const cluster = await createWatchedCluster({ text: "role: single\nnetwork: { cni: custom }" });
    cluster.add([...loadCapturedCase("unschedulable"), ...loadCapturedCase("crash")]);
    setNodeReady(cluster.objects, "False", "container runtime network not ready: cni plugin not initialized");
    expect(await cluster.run(600)).toEqual([expect.stringContaining("shop/crash")]);
  });

  test("a pod that a volume backup may have paused", async () => {
    const text =
      "role: single\nvolumes: {}\nbackup: { enabled: true, recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p], volumes: { path: /srv/backups, maxPauseSeconds: 300 } }";
    const cluster = await createWatchedCluster({ text });
    pick(cluster.add(loadCapturedCase("probe")), "Pod").spec["volumes"] = [
      { persistentVolumeClaim: { claimName: "db" } },
    ];
    expect(await cluster.run(300)).toEqual([]);
    expect(await cluster.run(GRACE)).toHaveLength(1);
  });

  test("anything just after a boot, or for longer while an image is pulled", async () => {
    const [plain, pulling] = [
      await createWatchedCluster({ uptimeSeconds: 0 }),
      await createWatchedCluster({ uptimeSeconds: 0 }),
    ];
    for (const cluster of [plain, pulling]) cluster.add(loadCapturedCase("unschedulable"));
    const events = pulling.add(loadCapturedCase("mount")).filter(({ kind }) => kind === "Event");
    for (const event of events) Object.assign(event, { reason: "Pulling" });
    expect([await plain.run(240), await plain.run(40)]).toEqual([[], [PENDING]]);
    expect(await pulling.run(840)).toEqual([]);
    expect(await pulling.run(240)).toHaveLength(2);
  });

  test.each([
    ["a restore that is not finished", { workload: { sinceMs: 1, notRunning: [], state: "waiting" } }],
    ["a rehearsal", { rehearsal: {} }],
  ])("%s", async (_, fields) => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("crash"));
    cluster.state.meta.set("in-service-at-ms", "1");
    writeRestoreRecord(cluster.state.meta, { controllers: [], former: [], ...fields } as unknown as RestoreRecord);
    recordRestoreTime(cluster.state.meta, 2);
    expect(await cluster.run(600)).toEqual([]);
  });

  test("anything with the simulator, which is not even queried", async () => {
    const cluster = await createWatchedCluster({ k0sVersion: "v1.36.4+k0s.1-sim" });
    cluster.add(loadCapturedCase("crash"));
    expect([await cluster.run(600), cluster.requests, cluster.watcher.report()]).toEqual([[], [], undefined]);
  });
});

describe("what is watched", () => {
  test.each([
    ["app", undefined, undefined, "workload-down"],
    ["kubeproxy", undefined, undefined, "system-workload-down"],
    [null, undefined, undefined, "labeled-workload-down"],
    [null, "exclude", undefined, undefined],
    [null, undefined, "exclude", undefined],
    [null, "include", undefined, "labeled-workload-down"],
    [null, "include", "exclude", undefined],
    [null, "exclude", "include", "labeled-workload-down"],
    ["app", "exclude", undefined, undefined],
    ["app", "exclude", "include", "workload-down"],
  ] as const)(
    "the stack %p, with %p on the namespace and %p on the workload, gives %p",
    async (stack, outer, own, code) => {
      const cluster = await createWatchedCluster();
      pick(cluster.add(loadCapturedCase("crash"), stack), "Deployment").metadata.labels = own
        ? { "corium/health": own }
        : {};
      if (outer !== undefined) cluster.add([buildNamespace("shop", outer)], null);
      await cluster.run(GRACE);
      expect(cluster.watcher.healthProblems().map((problem) => problem.code)).toEqual(code ? [code] : []);
    },
  );

  test("excludes a Job's pod that the workload's selector matches", async () => {
    const cluster = await createWatchedCluster();
    const { metadata } = pick(cluster.add(loadCapturedCase("unschedulable")), "Pod");
    const ownerReferences = [{ kind: "Job", name: "report", controller: true }];
    cluster.add([{ ...pick(loadCapturedCase("running"), "Pod"), metadata: { ...metadata, ownerReferences } }]);
    expect(await cluster.run(GRACE)).toEqual([PENDING]);
  });

  test("excludes a stuck rollout of k0s's own", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(withSecondPod("unschedulable", 1), "coredns");
    await cluster.run(20);
    expect(cluster.watcher.report()).toEqual({ notReady: [] });
  });

  test("includes a bare pod of the manifests", async () => {
    const cluster = await createWatchedCluster();
    const metadata = { name: "bare", namespace: "shop", labels: { "k0s.k0sproject.io/stack": "app" } };
    cluster.add([{ ...pick(loadCapturedCase("crash"), "Pod"), metadata }]);
    expect(await cluster.run(GRACE)).toEqual(["workload shop/bare: 0 of 1 pods ready (CrashLoopBackOff)"]);
  });

  test("includes an add-on's workloads, also one that was deleted, unless Helm is changing the release", async () => {
    const cluster = await createWatchedCluster();
    const charts = [{ name: "web", namespace: "shop" }];
    cluster.host.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts } } } }));
    const annotations = { "meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop" };
    Object.assign(pick(cluster.add(loadCapturedCase("unschedulable"), null), "StatefulSet").metadata, { annotations });
    const manifest = "---\napiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: gone\n";
    const data = { release: btoa(gzipSync(JSON.stringify({ namespace: "shop", manifest })).toString("base64")) };
    const toSecret = (status: string) => ({
      kind: "Secret",
      metadata: { name: status, namespace: "shop", labels: { owner: "helm", name: "web", status } },
      data,
    });
    cluster.add([toSecret("superseded"), toSecret("deployed"), toSecret("pending-upgrade")], null);
    expect(await cluster.run(GRACE)).toEqual([PENDING]);
    cluster.objects.pop();
    expect(await cluster.run(GRACE)).toEqual([PENDING, "workload shop/gone: Deployment not found"]);
  });

  test("gives at most ten checks, with k0s's own first, and counts the rest", async () => {
    const cluster = await createWatchedCluster();
    const quota = pick(loadCapturedCase("quota"), "Deployment");
    cluster.add(
      Array.from({ length: 40 }, (_, index) => ({ ...quota, metadata: { ...quota.metadata, name: `a${index}` } })),
    );
    cluster.add(loadCapturedCase("unschedulable"), "coredns");
    const checks = await cluster.run(GRACE);
    expect([checks.length, checks[0], checks[10]]).toEqual([
      11,
      PENDING,
      "more workloads: 31 more workloads are not ready",
    ]);
  });

  test("costs no list of pods, Nodes or events while everything runs", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("running"));
    await cluster.run(20);
    cluster.requests.length = 0;
    await cluster.run(0);
    expect(cluster.requests).toEqual(["healthz", "healthz", "deployments", "statefulsets", "daemonsets"]);
    expect(cluster.watcher.watchedChecks()).toEqual([{ code: "workloads-unknown" }]);
  });
});

describe("the control plane", () => {
  test("that cannot list workloads fails a check, keeps the known faults, and is never reported as fine", async () => {
    const cluster = await createWatchedCluster();
    cluster.add(loadCapturedCase("unschedulable"));
    await cluster.run(GRACE);
    cluster.closedPorts = ["6443"];
    const unknown = "failed to list the workloads: connection refused";
    expect(await cluster.run(GRACE)).toEqual([`workloads: ${unknown}`, PENDING]);
    expect([cluster.watcher.report()?.unknown, cluster.watcher.watchedChecks()]).toEqual([unknown, []]);
    await cluster.host.systemd.stop("k0scontroller.service");
    expect(await cluster.run(0)).toEqual([PENDING]);
  });

  test("of a single node fails a check if its scheduler does not respond, unless the patch has moved it", async () => {
    const patch = 'k0s: { patch: { spec: { scheduler: { extraArgs: { secure-port: "1" } } } } }';
    const [plain, patched] = [
      await createWatchedCluster(),
      await createWatchedCluster({ text: `role: single\n${patch}` }),
    ];
    for (const cluster of [plain, patched]) cluster.closedPorts = ["10259"];
    expect(await plain.run(GRACE)).toEqual(["control plane kube-scheduler: not responding: connection refused"]);
    expect(await patched.run(GRACE)).toEqual([]);
  });

  test("with leader election fails a check if a Lease is not renewed, whatever the leader's clock says", async () => {
    const cluster = await createWatchedCluster({ text: "role: controller" });
    const toLease = (name: string) => ({ kind: "Lease", metadata: { name, namespace: "kube-system" }, spec: {} });
    const [renewed, stale] = [toLease("kube-scheduler"), toLease("kube-controller-manager")];
    cluster.add([renewed, stale], null);
    for (let minute = 1; minute <= 8; minute += 1) {
      renewed.spec = { renewTime: new Date(minute * 60_000).toISOString() };
      await cluster.run(20);
    }
    expect(await cluster.run(0)).toEqual([
      "control plane kube-controller-manager: no controller runs it: its Lease is not being renewed",
    ]);
  });
});

test("the report is unknown from the end of an operation, or a change of an add-on, until the next poll", async () => {
  const cluster = await createWatchedCluster();
  const isKnown = (): boolean => cluster.watcher.report()?.unknown === undefined;
  expect(isKnown()).toBe(false);
  for (const change of [cluster.watcher.wake, () => cluster.addons.push({ name: "web", state: "released" })]) {
    await cluster.run(0);
    expect(isKnown()).toBe(true);
    const started = cluster.watcher.round();
    change();
    await started;
    expect(isKnown()).toBe(false);
  }
});

test("the report is unknown while the manifests have not been checked, so that no run succeeds meanwhile", async () => {
  const cluster = await createWatchedCluster();
  await cluster.run(0);
  expect(cluster.watcher.report()?.unknown).toBeUndefined();
  cluster.areManifestsUnchecked = true;
  expect(cluster.watcher.report()?.unknown).toBe("not checked since the last change");
});
