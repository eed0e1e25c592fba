import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { gzipSync } from "node:zlib";
import type { ApplicationAnswer } from "../../../api/applications.ts";
import { getValueAtPath } from "../../../config/path.ts";
import { runK0sCommand } from "../../../k0s/call.ts";
import { PAUSE_ANNOTATION, PAUSED_CHART_PREFIX } from "../../../k0s/charts/parse.ts";
import { LAST_APPLIED_ANNOTATION } from "../../../k0s/manifests/applied.ts";
import { ADMIN_KUBECONFIG_PATH } from "../../../k0s/paths.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { fakeApi } from "../../../test/support/fake-api.ts";
import { type FakeWorkload, fakeApplicationsApi } from "../../../test/support/fake-applications-api.ts";
import { fakeK0s, k0sError } from "../../../test/support/fake-k0s.ts";
import { FAKE_KUBECONFIG } from "../../../test/support/fake-nodes-api.ts";
import { recordBaseline } from "../../../test/support/in-service.ts";

setDefaultTimeout(120_000);

const DOCUMENT = `role: single
addons: [{ name: shop, namespace: shop, chart: "oci://r.test/shop", version: 1.0.0 }]
manifests: [{ name: till, files: [{ name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: till}}" }] }]
`;
const STOP = { holder: "test", command: "cctl go on", claims: ["shop/data"] };
const [DB, WEB] = ["StatefulSet shop/db", "Deployment shop/web"];
const DELETES_CLAIMS = { persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" } };

const ownedBy = (apiVersion: string, kind: string, name: string) => ({
  ownerReferences: [{ apiVersion, kind, name, uid: `uid of ${kind} shop/${name}`, controller: true }],
});

/** Creates a single node on which the add-on shop has a database on the claim `data`, and a web server. */
async function createController(more: readonly FakeWorkload[] = []) {
  const k0s = fakeK0s({ slowness: 0 });
  const { fake: host, state, call } = await fakeApi({ programs: { k0s: k0s.program } });
  recordBaseline(state, DOCUMENT);
  const charts = [{ name: "shop", namespace: "shop", chartname: "oci://r.test/shop", version: "1.0.0" }];
  host.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts } } } }));
  host.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  await runK0sCommand(host, ["install", "controller", "--single"]);
  await host.systemd.start("k0scontroller.service");
  const cluster = fakeApplicationsApi();
  host.setHttp(cluster.serve(async () => fail("refused", "connection refused")));
  const workloads = [
    { kind: "StatefulSet", name: "db", claims: ["data"] },
    { name: "web", replicas: 3 },
  ] as const;
  cluster.declare({ name: "shop", claims: { data: "w1" }, workloads: [...workloads, ...more] });
  const stop = async (body: object = {}, query = "") =>
    (await call("POST", `/v1/pods/stop${query}`, { json: { ...STOP, ...body } })).json;
  return {
    ...cluster,
    k0s,
    host,
    stop,
    start: async (body: object = {}) =>
      (await call("POST", "/v1/pods/start", { json: { holder: "test", ...body } })).json,
    describe: async (name: string) =>
      (await call("GET", `/v1/applications/${name}`)).json as Partial<ApplicationAnswer>,
    specOf: (id: string) => getValueAtPath(cluster.objects.get(id), ["spec"]),
    /** Returns every object, without its resource version. */
    dump: () => JSON.stringify([...cluster.objects]).replaceAll(/"resourceVersion":"\d+"/g, ""),
    async expectRefusal(reason: string, text: string, body: object = {}): Promise<void> {
      const before = JSON.stringify([...cluster.objects]);
      for (const query of ["?dryRun=true", ""])
        expect(await stop(body, query)).toMatchObject({ reason, error: expect.stringContaining(text) });
      expect(JSON.stringify([...cluster.objects])).toBe(before);
    },
  };
}

describe("an application", () => {
  test("has the claims that it owns or mounts, also those of a StatefulSet that is scaled down", async () => {
    const patch = { spec: { volumeClaimTemplates: [{ metadata: { name: "log" } }] } };
    const node = await createController([
      { kind: "StatefulSet", name: "queue", replicas: 0, patch },
      { kind: "CronJob", name: "report", claims: ["shared", "nfs", "unbound"], images: { a: "a:1", b: "b:2" } },
    ]);
    const claims = { "log-queue-7": "w1", "log-queue-x": "w1", shared: "w2", other: "w2" };
    node.declare({ name: "shop", source: "kubectl", claims, workloads: [{ name: "stranger", claims: ["other"] }] });
    node.patch("PersistentVolumeClaim shop/nfs", { status: { phase: "Bound" } });
    node.patch("PersistentVolumeClaim shop/unbound", { status: { phase: "Pending" } });
    node.patch("Job shop/report-1", { metadata: ownedBy("batch/v1", "CronJob", "report") });
    const { volumes = [], otherClaims, workloads = [] } = await node.describe("shop");
    expect(volumes.map(({ name }) => name)).toEqual(["shop/data", "shop/log-queue-7", "shop/shared"]);
    expect(volumes[0]).toEqual({ name: "shop/data", node: "w1", path: "/var/lib/volumes/pvc-data_shop_data" });
    expect(otherClaims).toEqual(["shop/nfs"]);
    expect(workloads.map(({ id }) => id)).toEqual([WEB, DB, "StatefulSet shop/queue", "CronJob shop/report"]);
    expect(workloads[3]?.images).toEqual({ a: "a:1", b: "b:2" });
  });

  test("has a digest of each workload that changes with what it runs, but not with its labels or resources", async () => {
    const node = await createController();
    async function digestWith(container: object, labels: object = {}) {
      const containers = [{ name: "web", image: "web:1", ...container }];
      node.patch(WEB, { spec: { template: { metadata: { labels }, spec: { containers } } } });
      return (await node.describe("shop")).workloads?.find(({ id }) => id === WEB)?.commandDigest;
    }
    const digests = [await digestWith({})];
    expect(await digestWith({ resources: { limits: { memory: "1Gi" } } }, { chart: "2.0.0" })).toBe(digests[0]);
    for (const field of ["command", "args", "env", "envFrom"]) digests.push(await digestWith({ [field]: ["new"] }));
    expect(new Set(digests).size).toBe(5);
  });

  test("is a stack too, but only one that the document has", async () => {
    const node = await createController();
    for (const name of ["till", "coredns"]) node.declare({ name, source: "stack", workloads: [{ name: "a" }] });
    expect((await node.describe("till")).workloads).toEqual([
      { id: "Deployment till/a", images: { a: "a:1" }, commandDigest: expect.any(String) },
    ]);
    expect(await node.describe("coredns")).toEqual({ volumes: [], otherClaims: [], workloads: [] });
  });

  test("has what an operator made for one of its objects, and is unknown if that object cannot be read", async () => {
    const node = await createController();
    node.declare({ name: "shop", source: "kubectl", claims: { pg: "w1" } });
    node.patch("PersistentVolumeClaim shop/pg", { metadata: ownedBy("pg.test/v1", "Cluster", "pg") });
    const annotations = { "meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": "shop" };
    const metadata = { name: "pg", namespace: "shop", uid: "uid of Cluster shop/pg", annotations };
    node.k0s.on("kubectl get -f", JSON.stringify({ kind: "List", items: [{ kind: "Cluster", metadata }] }));
    expect((await node.describe("shop")).volumes?.map(({ name }) => name)).toEqual(["shop/data", "shop/pg"]);
    node.k0s.on("kubectl get -f", k0sError("timed out"));
    expect(await node.describe("shop")).toMatchObject({ reason: "kubernetes" });
  });
});

describe("a stop and a start", () => {
  test("concern only the claim's workloads, and a dry run changes nothing", async () => {
    const node = await createController();
    node.declare({ name: "shop", source: "kubectl", workloads: [{ name: "reader", claims: ["data"] }] });
    const before = node.dump();
    const planned = { workloads: ["Deployment shop/reader", DB], pods: ["shop/db-0", "shop/reader-0"] };
    expect([await node.stop({}, "?dryRun=true"), node.dump()]).toEqual([planned, before]);
    expect([await node.stop(), await node.stop(), node.listRunning()]).toEqual([
      planned,
      { ...planned, pods: [] },
      [WEB],
    ]);
  });

  test("leave every kind as it was, also after a failure at any patch", async () => {
    const finished = { status: { conditions: [{ type: "Complete", status: "True" }] } };
    const selector = { spec: { template: { spec: { nodeSelector: { disk: "ssd" } } } } };
    const node = await createController([
      { kind: "DaemonSet", name: "agent", patch: selector },
      { kind: "ReplicaSet", name: "bare", replicas: 2 },
      { kind: "CronJob", name: "report" },
      { kind: "Job", name: "import" },
      { kind: "Job", name: "done", patch: finished },
      { kind: "CronJob", name: "off", patch: { spec: { suspend: true } } },
      { name: "idle", replicas: 0 },
    ]);
    const before = node.dump();
    for (let failAt = 1; failAt <= 6; failAt += 1) {
      let patches = 0;
      node.hooks.beforePatch = () => ((patches += 1) === failAt ? 500 : undefined);
      expect(await node.stop({ application: "shop" })).toMatchObject({ reason: "kubernetes" });
      expect((await node.stop({ application: "shop" }))["workloads"]).toHaveLength(6);
      expect([node.listRunning(), node.specOf("CronJob shop/report")]).toMatchObject([[], { suspend: true }]);
      patches = 0;
      expect(await node.start()).toMatchObject({ reason: "kubernetes" });
      expect((await node.start())["workloads"]).toHaveLength(1);
      expect(node.dump()).toBe(before);
    }
  });

  test("keep a StatefulSet from deleting its claims, and give it back the policy that its manifest wants", async () => {
    const node = await createController();
    const retains = { persistentVolumeClaimRetentionPolicy: { whenScaled: "Retain" } };
    for (const manifest of [undefined, DELETES_CLAIMS, retains]) {
      node.patch(DB, { spec: DELETES_CLAIMS });
      await node.stop();
      expect(node.specOf(DB)).toMatchObject({ replicas: 0, ...retains });
      const annotations = { [LAST_APPLIED_ANNOTATION]: JSON.stringify({ spec: manifest }) };
      if (manifest !== undefined) node.patch(DB, { metadata: { annotations } });
      await node.start();
      expect(node.specOf(DB)).toMatchObject({ replicas: 1, ...(manifest ?? DELETES_CLAIMS) });
    }
  });

  test("keep what Helm has set in between, even during a patch", async () => {
    const node = await createController();
    await node.stop({ application: "shop" });
    node.objects.delete(DB);
    node.hooks.beforePatch = () => {
      node.hooks.beforePatch = () => undefined;
      node.patch(WEB, { spec: { replicas: 5 } });
    };
    expect([await node.start(), node.specOf(WEB)]).toMatchObject([{ workloads: [] }, { replicas: 5 }]);
    expect(node.dump()).not.toContain("corium/stopped");
  });

  test("leave a Deployment's ReplicaSets to it, and wait for their pods", async () => {
    const node = await createController();
    await node.stop({ application: "shop" });
    const annotations = getValueAtPath(node.objects.get(WEB), ["metadata", "annotations"]);
    const patch = { metadata: { annotations, ...ownedBy("apps/v1", "Deployment", "web") } };
    node.declare({ name: "shop", workloads: [{ kind: "ReplicaSet", name: "web-1", patch }] });
    expect(await node.stop({ application: "shop" })).toEqual({ workloads: [WEB, DB], pods: ["shop/web-1-0"] });
    node.patch("ReplicaSet shop/web-1", { spec: { replicas: 0 } });
    expect(await node.start()).toEqual({ workloads: [WEB, DB] });
  });

  test("can start some workloads with other images, and ignore unknown workloads and containers", async () => {
    const node = await createController();
    const containers = [
      { name: "db", image: "db:3", args: ["-x"] },
      { name: "new", image: "new:1" },
    ];
    node.patch(DB, { spec: { template: { spec: { containers } } } });
    await node.stop({ application: "shop" });
    expect(await node.start({ holder: "other" })).toEqual({ workloads: [] });
    const only = [
      { id: DB, images: { db: "db:2", gone: "gone:1" } },
      { id: "Deployment shop/gone", images: {} },
    ];
    expect([await node.start({ only }), node.listRunning()]).toEqual([{ workloads: [DB] }, [DB]]);
    const expected = [{ ...containers[0], image: "db:2" }, containers[1]];
    expect(node.specOf(DB)).toMatchObject({ template: { spec: { containers: expected } } });
  });

  test("end the add-on's hook that has outlived Helm, and do not run it again", async () => {
    const node = await createController();
    const patch = { metadata: { annotations: { "helm.sh/hook": "pre-upgrade" } } };
    const workloads = ["migrate", "foreign"].map((name) => ({ kind: "Job" as const, name, patch }));
    node.declare({ name: "shop", source: "kubectl", workloads });
    const release = btoa(gzipSync(JSON.stringify({ hooks: [{ name: "migrate" }] })).toString("base64"));
    node.patch("Secret shop/v3", { metadata: { labels: { owner: "helm", name: "shop" } }, data: { release } });
    expect(await node.stop()).toMatchObject({ workloads: [DB, "Job shop/migrate"] });
    expect([await node.start(), node.listRunning()]).toEqual([{ workloads: [DB] }, [DB, WEB, "Job shop/foreign"]]);
  });
});

describe("a stop is refused", () => {
  test("for a pod on the claim that would not come back, until that pod is ending", async () => {
    const node = await createController();
    node.patch("Pod shop/debug", { spec: { volumes: [{ persistentVolumeClaim: { claimName: "data" } }] } });
    await node.expectRefusal("pod-unmanaged", "pod shop/debug uses shop/data, and nothing would start it again");
    node.patch("Pod shop/debug", { metadata: ownedBy("apps.kruise.io/v1", "StatefulSet", "pg") });
    await node.expectRefusal("pod-unmanaged", "cannot stop its owner, StatefulSet pg");
    node.patch("Pod shop/debug", { metadata: { deletionTimestamp: "2026-01-01T00:00:00Z" } });
    expect(await node.stop()).toMatchObject({ pods: ["shop/debug", "shop/db-0"] });
    node.patch("Pod shop/debug", { status: { phase: "Succeeded" } });
    expect(await node.stop()).toMatchObject({ pods: [] });
  });

  test("for a workload of another holder, until somebody has started it", async () => {
    const node = await createController();
    await node.stop({ holder: "other" });
    await node.expectRefusal("pods-held", "finish that change first: cctl go on", { application: "shop" });
    node.patch(DB, { spec: { replicas: 2 } });
    await node.stop();
    expect([await node.start(), node.specOf(DB)]).toMatchObject([{ workloads: [DB] }, { replicas: 2 }]);
  });

  test("while Helm is changing the add-on, or if that is unknown", async () => {
    const node = await createController();
    node.k0s.charts.pending.set("shop shop 2", node.host.clock.nowMs());
    await node.expectRefusal("addon-busy", "helm is changing shop");
    node.k0s.on("kubectl get secrets", k0sError("timed out"));
    await node.expectRefusal("kubernetes", "timed out");
  });

  test("while k0s retries the add-on's upgrade, but not once that is paused", async () => {
    const node = await createController();
    const spec = { releaseName: "shop", namespace: "shop", version: "1.0.0", values: "" };
    const status = { ...spec, version: "0.9.0", revision: 1, updated: "later", error: "pre-upgrade hooks failed" };
    const serveChart = (chartName: string, annotations: object = {}) => {
      const chart = { metadata: { name: "k0s-addon-chart-shop", annotations }, spec: { ...spec, chartName }, status };
      node.k0s.on("kubectl get charts.helm.k0sproject.io", JSON.stringify({ items: [chart] }));
    };
    serveChart("shop");
    await node.expectRefusal("addon-busy", "add-on shop is failing");
    const pause = JSON.stringify({ cause: "a hook failed", updated: "earlier", revision: 1 });
    serveChart(`${PAUSED_CHART_PREFIX}shop`, { [PAUSE_ANNOTATION]: pause });
    expect(await node.stop()).toMatchObject({ workloads: [DB] });
  });
});
