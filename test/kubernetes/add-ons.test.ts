// budget: 180 s
/**
 * Tests against a real Kubernetes API server: reading and repairing add-ons through Chart objects and Helm's records,
 * batch queries for manifest objects, and failed queries.
 */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { readChartStates } from "../../k0s/charts/query.ts";
import {
  clearAbandonedHelmOperation,
  unblockChartDeletion,
  readPendingHelmOperations,
} from "../../k0s/charts/repair.ts";
import { type ChartState, isChartDeletionStuck } from "../../k0s/charts/parse.ts";
import { findClusterObjects, readChartPresences, readClusterObject } from "../../k0s/objects/query.ts";
import { findLiveObject, parseManifestObjects, formatObjectName } from "../../k0s/objects/batch.ts";
import type { Host } from "../../lib/core/ports.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { isPrerequisiteMet, testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { KUBERNETES_BINARIES, type KubernetesTestCluster, startKubernetesTestCluster } from "./cluster.ts";
import { makeChartObject, chartCrd, CHART_RESOURCE } from "./kinds.ts";

let cluster: KubernetesTestCluster;

beforeAll(async () => {
  if (KUBERNETES_BINARIES.every(isPrerequisiteMet)) cluster = await startKubernetesTestCluster();
}, 120_000);
afterAll(() => cluster?.stop());

const objectOf = (name: string): readonly string[] => [CHART_RESOURCE, `k0s-addon-chart-${name}`, "-n", "kube-system"];
const setChartStatus = (name: string, status: object): Promise<void> =>
  cluster.patchStatus(CHART_RESOURCE, `k0s-addon-chart-${name}`, status, "kube-system");

async function stateOf(name: string): Promise<ChartState> {
  const charts = await readChartStates(cluster.host);
  const state = charts.ok ? charts.value.get(name) : undefined;
  if (state === undefined) throw new Error(`no chart ${name}`);
  return state;
}

async function presences(...names: readonly string[]): Promise<readonly string[]> {
  return [...(await readChartPresences(cluster.host, names)).values()].map(({ is }) => is);
}

describe("an add-on", () => {
  testNeeding(
    KUBERNETES_BINARIES,
    "is not reported as gone before k0s has created the Chart resource type",
    async () => {
      const unknown = await readChartPresences(cluster.host, ["web"]);
      expect(unknown.get("web")).toEqual({ is: "unknown", why: "the cluster has no Chart resource type" });
      expect(await readChartStates(cluster.host)).toMatchObject({ ok: false });
      await cluster.apply(chartCrd);
      await until("the kind", async () => (await readChartStates(cluster.host)).ok);
    },
  );

  testNeeding(KUBERNETES_BINARIES, "is read with its Helm release", async () => {
    await cluster.apply(makeChartObject("web"));
    await setChartStatus("web", {
      releaseName: "web",
      namespace: "apps",
      version: "0.1.0",
      revision: 3,
      updated: "now",
    });
    const release = { name: "web", namespace: "apps", version: "0.1.0" };
    expect(await stateOf("web")).toMatchObject({
      revision: 3,
      updated: "now",
      error: "",
      wanted: release,
      released: release,
    });
    expect(await presences("web", "db")).toEqual(["there", "gone"]);
  });

  testNeeding(
    KUBERNETES_BINARIES,
    "that was never installed gets the release name that k0s needs to uninstall it",
    async () => {
      await cluster.apply(makeChartObject("never"));
      await setChartStatus("never", { error: "helm never made it", updated: "now" });
      await cluster.kubectl("delete", ...objectOf("never"), "--wait=false");
      expect(await presences("never")).toEqual(["leaving"]);
      const stuck = await stateOf("never");
      expect(isChartDeletionStuck(stuck)).toBe(true);
      expect(await unblockChartDeletion(cluster.host, "never", stuck)).toMatchObject({ ok: true });
      const repaired = await stateOf("never");
      expect(repaired).toMatchObject({ released: { name: "never", namespace: "apps" }, error: "helm never made it" });
      expect(isChartDeletionStuck(repaired)).toBe(false);
      // k0s removes the finalizer like this once Helm has finished.
      await cluster.kubectl("patch", ...objectOf("never"), "--type=merge", "-p", '{"metadata":{"finalizers":null}}');
      expect(await presences("never")).toEqual(["gone"]);
    },
  );

  testNeeding(KUBERNETES_BINARIES, "with an interrupted upgrade has only that Helm record deleted", async () => {
    const record = (release: string, version: number, status: string): object => ({
      apiVersion: "v1",
      kind: "Secret",
      type: "helm.sh/release.v1",
      metadata: {
        name: `sh.helm.release.v1.${release}.v${version}`,
        namespace: "apps",
        labels: { owner: "helm", name: release, version: String(version), status },
      },
    });
    await cluster.apply(
      { apiVersion: "v1", kind: "Namespace", metadata: { name: "apps" } },
      record("web", 3, "deployed"),
      record("web", 4, "pending-upgrade"),
      record("other", 2, "pending-upgrade"),
    );
    await setChartStatus("web", { error: "another operation (install/upgrade/rollback) is in progress" });
    const blocked = await stateOf("web");
    expect(await readPendingHelmOperations(cluster.host)).toMatchObject({ value: { length: 2 } });
    expect(await clearAbandonedHelmOperation(cluster.host, "web", blocked)).toEqual({ ok: true, value: false });
    const { clock } = cluster.host;
    const later: Host = { ...cluster.host, clock: { ...clock, nowMs: () => clock.nowMs() + 20 * 60_000 } };
    expect(await clearAbandonedHelmOperation(later, "web", blocked)).toEqual({ ok: true, value: true });
    const left = await cluster.kubectl("get", "secrets", "-n", "apps", "-o", "name");
    expect(left.stdout).toBe("secret/sh.helm.release.v1.other.v2\nsecret/sh.helm.release.v1.web.v3\n");
    // The timeout is respelled so that k0s reconciles the chart again.
    expect((await stateOf("web")).timeout).not.toBe(blocked.timeout);
  });
});

describe("manifest objects", () => {
  const MANIFEST = `
apiVersion: v1
kind: ConfigMap
metadata: {name: there, namespace: kube-system}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: missing, namespace: kube-system}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: there, namespace: no-such-namespace}
---
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Namespace, metadata: {name: fleet, namespace: default}}
`;
  const WIDGETS = `---
apiVersion: widgets.example.org/v1
kind: Widget
metadata: {name: one, namespace: kube-system}
---
apiVersion: widgets.example.org/v1
kind: Gadget
metadata: {name: one}
`;

  testNeeding(KUBERNETES_BINARIES, "are found in a batch that also has missing objects and unknown kinds", async () => {
    const configMap = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "there", namespace: "kube-system" } };
    const fleet = { apiVersion: "v1", kind: "Namespace", metadata: { name: "fleet" } };
    await cluster.apply(configMap, fleet);
    const both = ["ConfigMap/kube-system/there", "Namespace/default/fleet"];
    const kinds = ["widgets.example.org/v1 Gadget", "widgets.example.org/v1 Widget"];
    const [first = "", second = ""] = MANIFEST.split("---");
    for (const [text, there, unknown] of [
      [MANIFEST, both, []],
      [MANIFEST + WIDGETS, both, kinds],
      [WIDGETS, [], kinds],
      // kubectl prints a single object without a List, and nothing at all for no objects.
      [first, both.slice(0, 1), []],
      [second, [], []],
    ] as const) {
      const wanted = parseManifestObjects(text);
      const found = await findClusterObjects(cluster.host, wanted);
      if (!found.ok) throw new Error(found.error.message);
      expect([...found.value.unknownKinds].toSorted()).toEqual([...unknown]);
      const names = wanted.filter((object) => findLiveObject(object, found.value) !== undefined).map(formatObjectName);
      expect(names).toEqual([...there]);
    }
  });

  testNeeding(KUBERNETES_BINARIES, "are not reported as missing when the query fails", async () => {
    const stranger = cluster.hostWith(await cluster.kubeconfig({ commonName: "somebody" }));
    expect(await findClusterObjects(stranger, parseManifestObjects(MANIFEST))).toMatchObject({ ok: false });
  });
});

describe("a failed query", () => {
  const ref = { resource: "configmaps", namespace: "kube-system", name: "none" };
  const elsewhere = async (): Promise<Host> => {
    const config = await cluster.kubeconfig({ commonName: "admin", organization: "system:masters" });
    return cluster.hostWith(config.replace(cluster.server, `https://127.0.0.1:${await findFreePort()}`));
  };

  testNeeding(KUBERNETES_BINARIES, "reports kubectl's final error and not the retries that it logs", async () => {
    const host = await elsewhere();
    const charts = await readChartStates(host);
    expect(charts).toMatchObject({
      error: {
        message: expect.stringMatching(/^k0s kubectl get charts: The connection to the server \S+ was refused/),
      },
    });
    expect(await readClusterObject(host, ref)).toEqual({
      is: "unknown",
      why: expect.stringMatching(/^The connection/),
    });
  });

  testNeeding(KUBERNETES_BINARIES, "is inconclusive for an object that the client may not read", async () => {
    const stranger = cluster.hostWith(await cluster.kubeconfig({ commonName: "somebody" }));
    expect(await readClusterObject(stranger, ref)).toEqual({
      is: "unknown",
      why: expect.stringContaining("forbidden"),
    });
    expect(await readClusterObject(cluster.host, ref)).toEqual({ is: "absent" });
  });

  testNeeding(KUBERNETES_BINARIES, "to an unavailable aggregated API does not affect other objects", async () => {
    const group = "metrics.example.org";
    await cluster.apply({
      apiVersion: "apiregistration.k8s.io/v1",
      kind: "APIService",
      metadata: { name: `v1.${group}` },
      // This Service does not exist.
      spec: {
        group,
        version: "v1",
        groupPriorityMinimum: 100,
        versionPriority: 100,
        service: { name: "none", namespace: "default" },
      },
    });
    await until("the API to count as gone", async () => {
      const result = await cluster.kubectl(
        "get",
        "apiservice",
        `v1.${group}`,
        "-o",
        "jsonpath={.status.conditions[0].status}",
      );
      return result.stdout === "False";
    });
    expect(await readClusterObject(cluster.host, ref)).toEqual({ is: "absent" });
    expect(await readClusterObject(cluster.host, { ...ref, resource: "widgets.example.org" })).toEqual({
      is: "no-such-kind",
    });
    const charts = await readChartPresences(cluster.host, ["db"]);
    expect(charts.get("db")).toEqual({ is: "gone" });
    await cluster.kubectl("delete", "apiservice", `v1.${group}`);
  });
});
