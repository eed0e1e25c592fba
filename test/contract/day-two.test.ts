// budget: 480 s
/**
 * Tests day-two changes against a running k0s: removals through the apply gate, the CNI handover, and their effect on
 * cluster objects.
 */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout } from "bun:test";
import { stringify } from "yaml";
import { startCniHandover } from "../../apply/handover/hand-over.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { removeEmptiedStacks } from "../../apply/undo/remove-stacks.ts";
import { refreshCniHandoverCondition, planCniHandover } from "../../apply/handover/inspect.ts";
import {
  areMissingKindsAvailable,
  readManifestRejections,
  readStackManifests,
  triggerStackRetry,
} from "../../k0s/manifests/query.ts";
import { findFreePort } from "../../sandbox/qemu/vm.ts";
import { testNeeding } from "../runner/needs.ts";
import { ARGO_APPLICATION_CRD, argoApplicationJson } from "../support/argo-cd.ts";
import { type ContractNode, startContractNode } from "./node.ts";
import { until } from "../../sandbox/until.ts";
import { createK0sUnderTest, type K0sUnderTest } from "./program.ts";

// The tests start k0s, possibly on a loaded machine.
setDefaultTimeout(180_000);

let k0s: K0sUnderTest;
let node: ContractNode;
let ports: object;

const NEEDS = ["the stand-in"];
const configMap = (name: string): string =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}, namespace: default}\ndata: {a: b}\n`;
const addon = (name: string): object => ({ name, chart: `oci://r.example.com/${name}`, version: "1.0.0" });

/** Builds a document that gives this test its own ports, through the ordinary k0s patch. */
const documentWith = (more: object = {}, spec: object = {}): string =>
  stringify({ role: "single", node: { name: "n1" }, k0s: { patch: { spec: { api: ports, ...spec } } }, ...more });

const kubectl = (...argv: readonly string[]): ReturnType<K0sUnderTest["run"]> => k0s.run(["kubectl", ...argv]);
const objectExists = async (kind: string, name: string, namespace = "default"): Promise<boolean> =>
  (await kubectl("get", kind, name, "-n", namespace)).exitCode === 0;
const applyManifest = async (yaml: string): Promise<void> => {
  const result = await k0s.run(["kubectl", "apply", "-f", "-"], { stdin: yaml });
  if (result.exitCode !== 0) throw new Error(result.stderr);
};

async function startNode(document: string): Promise<void> {
  node = await startContractNode(k0s, document, ["--single", "--ignore-pre-flight-checks"]);
  await until("k0s answers", async () => (await kubectl("get", "--raw", "/readyz")).exitCode === 0);
}

beforeEach(async () => {
  k0s = await createK0sUnderTest();
  ports = { port: await findFreePort(), k0sApiPort: await findFreePort() };
});
afterEach(async () => {
  await node.close();
  await k0s.dispose();
});

describe("removing an add-on from the document", () => {
  testNeeding(
    NEEDS,
    "is refused while it is installed; after uninstalling, it succeeds and the add-on stays gone",
    async () => {
      await startNode(documentWith({ addons: [addon("web"), addon("db")] }));
      await until(
        "both releases",
        async () => (await objectExists("configmap", "web-release")) && objectExists("configmap", "db-release"),
      );
      const without = documentWith({ addons: [addon("db")] });
      expect(await node.apply(without)).toMatchObject({ status: 409, body: { reason: "immutable" } });

      expect((await kubectl("delete", "chart", "-n", "kube-system", "k0s-addon-chart-web")).exitCode).toBe(0);
      expect(await node.apply(without, { isDryRun: true })).toMatchObject({ answer: { status: "planned" } });
      expect(await node.apply(without)).toMatchObject({
        answer: { status: "reconciled", restarted: ["k0scontroller"] },
      });
      expect(await objectExists("chart", "k0s-addon-chart-web", "kube-system")).toBe(false);
      expect(await objectExists("configmap", "db-release")).toBe(true);
    },
  );

  testNeeding(NEEDS, "is refused when k0s is down, because the add-on may still be installed", async () => {
    await startNode(documentWith({ addons: [addon("web")] }));
    await until("the release", () => objectExists("configmap", "web-release"));
    await node.host.systemd.stop("k0scontroller.service");
    const refused = await node.apply(documentWith());
    expect(refused).toMatchObject({ status: 409 });
    expect(JSON.stringify(refused)).toContain("cannot tell whether the add-on is uninstalled");
  });

  testNeeding(NEEDS, "is refused by name for each chart that a patch replaces", async () => {
    await startNode(documentWith({ addons: [addon("web"), addon("db")] }));
    await until(
      "both releases",
      async () => (await objectExists("configmap", "web-release")) && objectExists("configmap", "db-release"),
    );
    const charts = [{ name: "own", chartname: "oci://r.example.com/own", namespace: "default" }];
    const replaced = documentWith({ addons: [addon("web"), addon("db")] }, { extensions: { helm: { charts } } });
    const refused = await node.apply(replaced, { acknowledgesPatch: true });
    expect(refused).toMatchObject({
      status: 409,
      body: {
        refused: {
          removed: [
            { path: "k0s.patch", name: "db" },
            { path: "k0s.patch", name: "web" },
          ],
        },
      },
    });
    for (const name of ["web", "db"]) await kubectl("delete", "chart", "-n", "kube-system", `k0s-addon-chart-${name}`);
    expect(await node.apply(replaced, { isDryRun: true })).toMatchObject({ answer: { status: "planned" } });
  });
});

testNeeding(
  NEEDS,
  "a patch that overrides a Corium-managed field is refused unless it is owned, and k0s is not restarted",
  async () => {
    await startNode(documentWith());
    const patched = documentWith({}, { storage: { type: "kine", kine: { dataSource: "sqlite:///elsewhere.db" } } });
    const before = await node.host.systemd.status("k0scontroller.service");
    expect(await node.apply(patched)).toMatchObject({ status: 409, body: { reason: "patch-overrides" } });
    expect(await node.apply(patched, { acknowledgesPatch: true, isDryRun: true })).toMatchObject({
      answer: { status: "planned" },
    });
    expect(await node.host.systemd.status("k0scontroller.service")).toEqual(before);
    expect(node.state.operations.list()).toEqual([]);
  },
);

const WIDGETS = stringify({
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "widgets.example.org" },
  spec: {
    group: "example.org",
    scope: "Namespaced",
    names: { kind: "Widget", plural: "widgets", singular: "widget" },
    versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }],
  },
});

testNeeding(
  NEEDS,
  "an apply names the manifest object that k0s rejects, and k0s creates it once its CRD exists",
  async () => {
    await startNode(documentWith());
    const site = (content: string): string =>
      documentWith({ manifests: [{ name: "site", files: [{ name: "a.yaml", content }] }] });
    expect(await node.apply(site(configMap("c")))).toMatchObject({ answer: { status: "reconciled" } });
    expect(await objectExists("configmap", "c")).toBe(true);

    const widget = "apiVersion: example.org/v1\nkind: Widget\nmetadata: {name: w, namespace: default}\n";
    expect(await node.apply(site(`${configMap("c")}---\n${widget}`))).toMatchObject({
      status: 409,
      body: { reason: "manifests-refused", error: expect.stringContaining("Widget/default/w") },
    });
    const { host } = node;
    const wanted = await readStackManifests(host, "site");
    const refusal = (await readManifestRejections(host, 0))?.get("site");
    if (refusal === undefined) throw new Error("nothing is refused");
    expect(await areMissingKindsAvailable(host, refusal, wanted)).toBe(false);
    await applyManifest(WIDGETS);
    expect(await areMissingKindsAvailable(host, refusal, wanted)).toBe(true);
    expect(await triggerStackRetry(host, "site")).toMatchObject({ ok: true });
    await until("the object is made", () => objectExists("widget", "w"));
  },
);

testNeeding(
  NEEDS,
  "a rolled-back stack loses its objects even if k0s was stopped meanwhile, and then its directory is removed",
  async () => {
    await startNode(documentWith());
    const document = documentWith({
      manifests: [{ name: "site", files: [{ name: "a.yaml", content: configMap("c") }] }],
    });
    const request = {
      text: document,
      requester: { kind: "local" },
      acknowledgesPatch: false,
      isDryRun: false,
    } as const;
    const { host, state, dependencies } = node;
    const waiting = await handleApplyRequest(dependencies, { ...request, confirmWithinMs: 15_000 });
    expect(waiting).toMatchObject({ answer: { status: "awaiting-confirmation" } });
    await until("the object is made", () => objectExists("configmap", "c"));
    await host.systemd.stop("k0scontroller.service");
    await until("it is taken back", async () => state.operations.running() === undefined);
    expect(await host.files.list("/var/lib/k0s/manifests/site")).toEqual({ ok: true, value: [] });

    await host.systemd.start("k0scontroller.service");
    // This clock runs 60 times faster than real time.
    const clock = { ...host.clock, monotonicMs: () => performance.now() * 60 };
    const seen = new Map<string, number>();
    const tidy = () =>
      removeEmptiedStacks({ ...host, clock }, dependencies.paths.stateDir, { seen, isBusy: () => false });
    await until("the folder is gone", async () => {
      await tidy();
      return !(await host.files.list("/var/lib/k0s/manifests/site")).ok;
    });
    expect(await objectExists("configmap", "c")).toBe(false);
  },
);

describe("the hand-over of the CNI", () => {
  const handover = (mode: string): object => ({
    network: { cni: "custom", handover: { mode, stack: "cni", application: { name: "cni", namespace: "argocd" } } },
    manifests: [
      { name: "cni", files: [{ name: "cni.yaml", content: configMap("cni") }] },
      { name: "site", files: [{ name: "site.yaml", content: configMap("site") }] },
    ],
  });
  const handOver = async (): Promise<void> => {
    const planned = await planCniHandover(node.dependencies);
    if (planned.kind !== "planned") throw new Error(JSON.stringify(planned));
    const started = startCniHandover(node.dependencies, planned.plan, { kind: "local" });
    if (started.kind !== "begun") throw new Error(started.kind);
    await started.ended;
  };
  const bothExist = async (): Promise<boolean> =>
    (await objectExists("configmap", "cni")) && objectExists("configmap", "site");

  testNeeding(
    NEEDS,
    "deletes nothing: objects and GitOps changes survive restarts, and applies no longer write the stack",
    async () => {
      await startNode(documentWith(handover("manual")));
      await until("both stacks", bothExist);
      await handOver();
      expect(node.state.operations.list()[0]).toMatchObject({ kind: "handover", phase: "succeeded" });
      await applyManifest(configMap("cni").replace("{a: b}", "{owner: gitops}"));
      const changed = { ...handover("manual"), addons: [addon("web")] };
      expect(await node.apply(documentWith(changed))).toMatchObject({ answer: { status: "reconciled" } });
      // Wait longer than the manifest deployer takes to prune.
      await Bun.sleep(3000);
      expect(await bothExist()).toBe(true);
      const { stdout } = await kubectl("get", "configmap", "cni", "-n", "default", "-o", "jsonpath={.data.owner}");
      expect(stdout).toBe("gitops");
      expect(await Bun.file(k0s.host("/var/lib/k0s/handed-over/cni/cni.yaml")).text()).toBe(configMap("cni"));
    },
  );

  testNeeding(NEEDS, "by contrast, moving the stack while k0s runs deletes its objects", async () => {
    await startNode(documentWith(handover("manual")));
    await until("both stacks", bothExist);
    await node.host.files.rename("/var/lib/k0s/manifests/cni", "/var/lib/k0s/handed-over/cni");
    await until("the object is pruned", async () => !(await objectExists("configmap", "cni")));
    expect(await objectExists("configmap", "site")).toBe(true);
  });

  testNeeding(
    NEEDS,
    "waits for Argo CD and for its Application to be synced and healthy, and reports one that will never sync",
    async () => {
      await startNode(documentWith(handover("automatic")));
      const reason = async (): Promise<string | undefined> =>
        (await refreshCniHandoverCondition(node.dependencies))?.reason;
      expect(await reason()).toBe("WaitingForArgoCD");
      await applyManifest(ARGO_APPLICATION_CRD);
      expect(await reason()).toBe("WaitingForArgoCD");
      await applyManifest(argoApplicationJson("cni", { sync: "OutOfSync", health: "Missing", isAutomated: false }));
      expect(await reason()).toBe("WillNeverSync");
      await applyManifest(argoApplicationJson("cni", { sync: "OutOfSync", health: "Missing" }));
      expect(await reason()).toBe("NotSynced");
      await applyManifest(argoApplicationJson("cni", { sync: "Synced", health: "Progressing" }));
      expect(await reason()).toBe("NotHealthy");
      k0s.write("/etc/k0s/sim-faults/slow-kubectl", "600000 applications.argoproj.io");
      expect(await reason()).toBe("NoAnswer");
      k0s.write("/etc/k0s/sim-faults/slow-kubectl", "");
      await applyManifest(argoApplicationJson("cni", { sync: "Synced", health: "Healthy" }));
      expect(await reason()).toBe("Synced");
    },
  );
});
