// budget: 180 s
/**
 * Add-ons as k0s's Chart objects and helm's own records have them, and what is changed there to help k0s on; objects of
 * manifests, many in one question; and what is no answer.
 */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { readCharts } from "../../k0s/charts/ask.ts";
import { freeHeldUp, letGo, readPending } from "../../k0s/charts/mend.ts";
import { type ChartState, isStuckLeaving } from "../../k0s/charts/parse.ts";
import { findObjects, readChartStandings, readObject } from "../../k0s/objects/ask.ts";
import { copyOf, objectsIn, shownName } from "../../k0s/objects/wanted.ts";
import type { Host } from "../../lib/core/ports.ts";
import { freePort } from "../../sandbox/qemu/vm.ts";
import { isMet, testNeeding } from "../runner/needs.ts";
import { until } from "../../sandbox/until.ts";
import { KUBERNETES, type Kubernetes, startKubernetes } from "./cluster.ts";
import { chart, chartKind, CHARTS } from "./kinds.ts";

let cluster: Kubernetes;

beforeAll(async () => {
  if (KUBERNETES.every(isMet)) cluster = await startKubernetes();
}, 120_000);
afterAll(() => cluster?.stop());

const objectOf = (name: string): readonly string[] => [CHARTS, `k0s-addon-chart-${name}`, "-n", "kube-system"];
const say = (name: string, status: object): Promise<void> =>
  cluster.patchStatus(CHARTS, `k0s-addon-chart-${name}`, status, "kube-system");

async function stateOf(name: string): Promise<ChartState> {
  const charts = await readCharts(cluster.host);
  const state = charts.ok ? charts.value.get(name) : undefined;
  if (state === undefined) throw new Error(`no chart ${name}`);
  return state;
}

async function standings(...names: readonly string[]): Promise<readonly string[]> {
  return [...(await readChartStandings(cluster.host, names)).values()].map(({ is }) => is);
}

describe("an add-on", () => {
  testNeeding(KUBERNETES, "is not gone before k0s has made the kind of its object", async () => {
    const unknown = await readChartStandings(cluster.host, ["web"]);
    expect(unknown.get("web")).toEqual({ is: "unknown", why: "the cluster knows no charts" });
    expect(await readCharts(cluster.host)).toMatchObject({ ok: false });
    await cluster.apply(chartKind);
    await until("the kind", async () => (await readCharts(cluster.host)).ok);
  });

  testNeeding(KUBERNETES, "is read with what helm made of it", async () => {
    await cluster.apply(chart("web"));
    await say("web", { releaseName: "web", namespace: "apps", version: "0.1.0", revision: 3, updated: "now" });
    const release = { name: "web", namespace: "apps", version: "0.1.0" };
    expect(await stateOf("web")).toMatchObject({
      revision: 3,
      updated: "now",
      error: "",
      wanted: release,
      released: release,
    });
    expect(await standings("web", "db")).toEqual(["there", "gone"]);
  });

  testNeeding(KUBERNETES, "that never was installed is given the name that k0s uninstalls it by", async () => {
    await cluster.apply(chart("never"));
    await say("never", { error: "helm never made it", updated: "now" });
    await cluster.kubectl("delete", ...objectOf("never"), "--wait=false");
    expect(await standings("never")).toEqual(["leaving"]);
    const stuck = await stateOf("never");
    expect(isStuckLeaving(stuck)).toBe(true);
    expect(await letGo(cluster.host, "never", stuck)).toMatchObject({ ok: true });
    const told = await stateOf("never");
    expect(told).toMatchObject({ released: { name: "never", namespace: "apps" }, error: "helm never made it" });
    expect(isStuckLeaving(told)).toBe(false);
    // As k0s does once helm is through.
    await cluster.kubectl("patch", ...objectOf("never"), "--type=merge", "-p", '{"metadata":{"finalizers":null}}');
    expect(await standings("never")).toEqual(["gone"]);
  });

  testNeeding(KUBERNETES, "whose upgrade was cut off loses the record of that, and no other one", async () => {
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
    await say("web", { error: "another operation (install/upgrade/rollback) is in progress" });
    const held = await stateOf("web");
    expect(await readPending(cluster.host)).toMatchObject({ value: { length: 2 } });
    expect(await freeHeldUp(cluster.host, "web", held)).toEqual({ ok: true, value: false });
    const { clock } = cluster.host;
    const later: Host = { ...cluster.host, clock: { ...clock, nowMs: () => clock.nowMs() + 20 * 60_000 } };
    expect(await freeHeldUp(later, "web", held)).toEqual({ ok: true, value: true });
    const left = await cluster.kubectl("get", "secrets", "-n", "apps", "-o", "name");
    expect(left.stdout).toBe("secret/sh.helm.release.v1.other.v2\nsecret/sh.helm.release.v1.web.v3\n");
    // Another way to write the same time: k0s looks at it again.
    expect((await stateOf("web")).timeout).not.toBe(held.timeout);
  });
});

describe("objects of manifests", () => {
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

  testNeeding(KUBERNETES, "are found among those that are missing and those of kinds that do not exist", async () => {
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
      // One alone is answered without a list, none with nothing.
      [first, both.slice(0, 1), []],
      [second, [], []],
    ] as const) {
      const wanted = objectsIn(text);
      const found = await findObjects(cluster.host, wanted);
      if (!found.ok) throw new Error(found.error.message);
      expect([...found.value.unknownKinds].toSorted()).toEqual([...unknown]);
      const names = wanted.filter((object) => copyOf(object, found.value) !== undefined).map(shownName);
      expect(names).toEqual([...there]);
    }
  });

  testNeeding(KUBERNETES, "are not missing because nobody answers", async () => {
    const stranger = cluster.hostWith(await cluster.kubeconfig({ commonName: "somebody" }));
    expect(await findObjects(stranger, objectsIn(MANIFEST))).toMatchObject({ ok: false });
  });
});

describe("an answer that is none", () => {
  const ref = { resource: "configmaps", namespace: "kube-system", name: "none" };
  const elsewhere = async (): Promise<Host> => {
    const config = await cluster.kubeconfig({ commonName: "admin", organization: "system:masters" });
    return cluster.hostWith(config.replace(cluster.server, `https://127.0.0.1:${await freePort()}`));
  };

  testNeeding(KUBERNETES, "is told in kubectl's own words, not by the tries that it logs above them", async () => {
    const host = await elsewhere();
    const charts = await readCharts(host);
    expect(charts).toMatchObject({
      error: {
        message: expect.stringMatching(/^k0s kubectl get charts: The connection to the server \S+ was refused/),
      },
    });
    expect(await readObject(host, ref)).toEqual({ is: "unknown", why: expect.stringMatching(/^The connection/) });
  });

  testNeeding(KUBERNETES, "proves nothing of an object that one may not see", async () => {
    const stranger = cluster.hostWith(await cluster.kubeconfig({ commonName: "somebody" }));
    expect(await readObject(stranger, ref)).toEqual({ is: "unknown", why: expect.stringContaining("forbidden") });
    expect(await readObject(cluster.host, ref)).toEqual({ is: "absent" });
  });

  testNeeding(KUBERNETES, "of an API that somebody added hides no other object", async () => {
    const group = "metrics.example.org";
    await cluster.apply({
      apiVersion: "apiregistration.k8s.io/v1",
      kind: "APIService",
      metadata: { name: `v1.${group}` },
      // There is no such service.
      spec: {
        group,
        version: "v1",
        groupPriorityMinimum: 100,
        versionPriority: 100,
        service: { name: "none", namespace: "default" },
      },
    });
    await until("the API to count as gone", async () => {
      const ran = await cluster.kubectl(
        "get",
        "apiservice",
        `v1.${group}`,
        "-o",
        "jsonpath={.status.conditions[0].status}",
      );
      return ran.stdout === "False";
    });
    expect(await readObject(cluster.host, ref)).toEqual({ is: "absent" });
    expect(await readObject(cluster.host, { ...ref, resource: "widgets.example.org" })).toEqual({ is: "no-such-kind" });
    const charts = await readChartStandings(cluster.host, ["db"]);
    expect(charts.get("db")).toEqual({ is: "gone" });
    await cluster.kubectl("delete", "apiservice", `v1.${group}`);
  });
});
