/** Tests the applies that drop objects from `manifests`, through the node's apply gate. */
import { afterEach, describe, expect, test } from "bun:test";
import { parseManifestObjects, formatObjectName } from "../../k0s/objects/batch.ts";
import { K0S_MANIFESTS_DIR } from "../../k0s/paths.ts";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../../test/support/apply-test-node.ts";
import { fakeK0s, k0sError } from "../../test/support/fake-k0s.ts";
import type { ApplyRequest } from "../service/model.ts";
import { handleApplyRequest } from "../service/serve.ts";
import { removeEmptiedStacks } from "../undo/remove-stacks.ts";

afterEach(cleanUpApplyTestNodes);

/** Maps `STACK` or `STACK/FILE` to the objects in that file. */
type Files = Readonly<Record<string, readonly object[]>>;

const objectOf = (apiVersion: string, kind: string, name: string, metadata: object = {}): object => ({
  apiVersion,
  kind,
  metadata: { name, namespace: "shop", ...metadata },
});
const ownedBy = (apiVersion: string, kind: string, name: string): object => ({
  ownerReferences: [{ apiVersion, kind, name, uid: `${kind}/shop/${name}` }],
});

const SETTINGS = objectOf("v1", "ConfigMap", "settings");
const WEB = objectOf("apps/v1", "Deployment", "web");
const NAMESPACE = objectOf("v1", "Namespace", "shop", { namespace: undefined });
const CLAIM = objectOf("v1", "PersistentVolumeClaim", "data");

function formatDocument(files: Files, fields: object): string {
  const manifests = [...Map.groupBy(Object.entries(files), ([path]) => path.split("/")[0])].map(([name, entries]) => ({
    name,
    files: entries.map(([path, objects]) => ({
      name: `${path.split("/")[1] ?? "a"}.yaml`,
      content: objects.map((object) => JSON.stringify(object)).join("\n---\n"),
    })),
  }));
  return JSON.stringify({ role: "single", manifests, ...fields });
}

function createNode(before: Files, fields: object = {}) {
  const k0s = fakeK0s({ slowness: 0 });
  const { fake, dependencies } = createApplyTestNode(formatDocument(before, fields), k0s, { isInMemory: true });
  fake.programs.set("journalctl", k0s.stacks.journalctl);
  const apply = (files: Files, prune: readonly string[] = ["shop"], more: Partial<ApplyRequest> = {}) =>
    handleApplyRequest(dependencies, {
      requester: { kind: "local" },
      acknowledgesPatch: false,
      isDryRun: false,
      text: formatDocument(files, fields),
      prune,
      ...more,
    });
  function create(object: object): void {
    for (const one of parseManifestObjects(JSON.stringify(object))) k0s.stacks.there.set(formatObjectName(one), one);
  }
  return { k0s, fake, apply, create, names: () => [...k0s.stacks.there.keys()] };
}

const refusedWith = (hint: string): object => ({
  status: 409,
  body: { reason: "immutable", refused: { removed: [{ hint: expect.stringContaining(hint) }] } },
});
const reconciledWith = (line: string): object => ({
  answer: { status: "reconciled", consequences: expect.arrayContaining([expect.stringContaining(line)]) },
});

describe("a dropped object", () => {
  test("is deleted only if the apply names its stack", async () => {
    const { apply, names } = createNode({ shop: [SETTINGS, WEB], other: [NAMESPACE] });
    const after = { shop: [SETTINGS], other: [NAMESPACE] };
    for (const prune of [[], ["other"]]) expect(await apply(after, prune)).toMatchObject(refusedWith("--prune shop"));
    expect(await apply(after)).toMatchObject(reconciledWith("k0s deletes Deployment/shop/web of stack shop"));
    expect(names()).toEqual(["Namespace/shop", "ConfigMap/shop/settings"]);
    expect(await apply(after)).toMatchObject({ answer: { status: "unchanged", warnings: [] } });
  });

  test("fails the apply if it does not go away, and a second run names it", async () => {
    const { apply } = createNode({ shop: [SETTINGS, objectOf("v1", "Service", "web", { finalizers: ["a/b"] })] });
    const error = expect.stringContaining("not deleted yet: Service/shop/web");
    expect(await apply({ shop: [SETTINGS] })).toMatchObject({ body: { reason: "manifests-refused", error } });
    const warnings = [{ message: expect.stringContaining("still exist: Service/shop/web") }];
    expect(await apply({ shop: [SETTINGS] })).toMatchObject({ answer: { status: "unchanged", warnings } });
  });

  test("fails the apply with k0s's reason if the rest of its stack is rejected", async () => {
    const { apply, k0s, fake } = createNode({ "shop/a": [SETTINGS], "shop/b": [WEB] });
    k0s.stacks.find(fake, "");
    k0s.stacks.there.delete("ConfigMap/shop/settings");
    k0s.stacks.refused.set("ConfigMap/shop/settings", "denied");
    const error = expect.stringContaining("ConfigMap/shop/settings (denied)");
    expect(await apply({ "shop/a": [SETTINGS] })).toMatchObject({ body: { reason: "manifests-refused", error } });
  });

  test.each([
    ["Endpoints", objectOf("v1", "Endpoints", "x")],
    ["Secret", objectOf("v1", "Secret", "x", ownedBy("v1", "ConfigMap", "settings"))],
  ])("is not announced as deleted if k0s spares it: %s", async (kind, object) => {
    const outcome = await createNode({ shop: [SETTINGS, object] }).apply({ shop: [SETTINGS] });
    expect(outcome).toMatchObject(reconciledWith(`k0s does not delete ${kind}/shop/x`));
    expect(JSON.stringify(outcome)).not.toContain("k0s deletes");
  });

  test("with a mistyped kind can be corrected", async () => {
    const { apply, k0s, names } = createNode({ shop: [objectOf("v1", "ConfigMpa", "settings")] });
    k0s.stacks.unknownKinds.add("v1 ConfigMpa");
    expect(await apply({ shop: [SETTINGS] })).toMatchObject(reconciledWith("nothing is deleted for ConfigMpa/"));
    expect(names()).toEqual(["ConfigMap/shop/settings"]);
  });
});

describe("--prune refuses", () => {
  test.each([
    ["namespace shop`", NAMESPACE],
    ["persistentvolumeclaim data -n shop`", CLAIM],
    ["persistentvolume v`", objectOf("v1", "PersistentVolume", "v", { namespace: undefined })],
    [
      "customresourcedefinition.apiextensions.k8s.io c`",
      objectOf("apiextensions.k8s.io/v1", "CustomResourceDefinition", "c", { namespace: undefined }),
    ],
    ["chart.helm.k0sproject.io db", objectOf("helm.k0sproject.io/v1beta1", "Chart", "db", { finalizers: ["a/b"] })],
  ])("what may hold data until it is gone: kubectl delete %s", async (target, object) => {
    const { apply, k0s, names } = createNode({ shop: [SETTINGS, object] });
    expect(await apply({ shop: [SETTINGS] })).toMatchObject(refusedWith(`kubectl delete ${target}`));
    expect(k0s.stacks.there.delete(names()[1] ?? "")).toBe(true);
    expect(await apply({ shop: [SETTINGS] })).toMatchObject(reconciledWith("nothing is deleted for"));
  });

  test("an object that owns a claim through other objects, but not one beside it", async () => {
    const database = objectOf("example.org/v1", "Database", "db");
    const { apply, create } = createNode({ shop: [database, WEB] });
    create(objectOf("apps/v1", "StatefulSet", "db", ownedBy("example.org/v1", "Database", "db")));
    create(objectOf("v1", "Pod", "db-0", ownedBy("apps/v1", "StatefulSet", "db")));
    create(objectOf("v1", "PersistentVolumeClaim", "data", ownedBy("v1", "Pod", "db-0")));
    expect(await apply({})).toMatchObject(refusedWith("Database/shop/db owns PersistentVolumeClaim/shop/data"));
    expect(await apply({ shop: [database] })).toMatchObject(reconciledWith("k0s deletes Deployment/shop/web"));
  });

  test("a claim that exists although its manifest now has a mistyped apiVersion", async () => {
    const { apply, k0s, fake } = createNode({ shop: [SETTINGS, CLAIM] });
    k0s.stacks.find(fake, "");
    k0s.stacks.unknownKinds.add("core/v1 PersistentVolumeClaim");
    const mistyped = await apply({ shop: [SETTINGS, { ...CLAIM, apiVersion: "core/v1" }] }, []);
    expect(mistyped).toMatchObject({ body: { reason: "manifests-refused" } });
    expect(await apply({ shop: [SETTINGS] })).toMatchObject(refusedWith("PersistentVolumeClaim/shop/data holds data"));
  });

  test.each([
    ["that network.handover names", { handover: { mode: "manual", stack: "shop" } }, SETTINGS],
    ["that installs CNI plugins", {}, { ...objectOf("apps/v1", "DaemonSet", "agent"), spec: { path: "/opt/cni/bin" } }],
  ])("any object of the CNI, which is the stack %s", async (_, network, agent) => {
    const other = [objectOf("v1", "Secret", "s")];
    const { apply } = createNode({ shop: [agent, WEB], other }, { network: { cni: "custom", ...network } });
    expect(await apply({ shop: [agent], other })).toMatchObject(refusedWith("is part of the CNI"));
    expect(await apply({ shop: [agent, WEB] }, ["other"])).toMatchObject(reconciledWith("k0s deletes Secret/shop/s"));
  });

  test("an object that moves to another stack while it has the old stack's label", async () => {
    const { apply } = createNode({ shop: [SETTINGS, WEB] });
    const relabel = "kubectl label --overwrite deployment.apps web -n shop k0s.k0sproject.io/stack=store";
    expect(await apply({ shop: [SETTINGS], store: [WEB] })).toMatchObject(refusedWith(relabel));
  });

  test.each([
    ["kubectl api-resources", k0sError("connection refused")],
    ["kubectl api-resources", ""],
    ["kubectl get configmaps,namespaces", k0sError("conversion webhook failed")],
    ["kubectl get configmaps,namespaces", "apps/v1\tDeployment\n"],
    ["kubectl get configmaps,namespaces", { stdout: "", truncated: true }],
    ["kubectl get persistentvolumeclaims,persistentvolumes,namespaces,customresourcedefinitions", k0sError("timeout")],
    ["kubectl get -f", k0sError("timeout")],
  ])("everything if `%s` gives %j", async (command, output) => {
    const { apply, k0s, create, fake } = createNode({ shop: [WEB] });
    create(objectOf("v1", "PersistentVolumeClaim", "data", ownedBy("v1", "Pod", "other")));
    k0s.on(command, output);
    expect(await apply({})).toMatchObject({ status: 503, body: { reason: "kubernetes" } });
    expect(fake.text(`${K0S_MANIFESTS_DIR}/shop/a.yaml`)).toContain("Deployment");
  });
});

test("an aggregated API that is down does not stop a prune", async () => {
  const { apply, k0s } = createNode({ shop: [WEB] });
  const stderr = "error: unable to retrieve the complete list of server APIs: metrics.k8s.io/v1beta1: stale\n";
  k0s.on("kubectl api-resources", { exitCode: 1, stdout: "namespaces\n", stderr });
  expect(await apply({})).toMatchObject(reconciledWith("k0s deletes Deployment/shop/web"));
});

test("a renamed file is written before the old one is removed", async () => {
  const { apply, fake } = createNode({ "shop/a": [NAMESPACE] });
  expect(await apply({ "shop/z": [NAMESPACE] })).toMatchObject({ answer: { status: "reconciled" } });
  const changes = fake.calls.filter((call) => /^files\.(?:write|remove) \/var\/lib\/k0s\/manifests/.test(call));
  expect(changes.map((call) => /(\w\.yaml)/.exec(call)?.[1])).toEqual(["z.yaml", "a.yaml"]);
});

test("a dropped stack keeps its directory until its objects are gone, and its name then only gets a warning", async () => {
  const { apply, fake, create, k0s } = createNode({ shop: [WEB], other: [SETTINGS] });
  await fake.files.mkdir(`${K0S_MANIFESTS_DIR}/shop`, { mode: 0o755 });
  const outcome = await apply({ other: [SETTINGS] });
  expect(outcome).toMatchObject({ answer: { fields: [{ path: "manifests[shop]", class: "safe" }] } });
  expect(JSON.stringify(outcome)).not.toContain("GitOps");
  const seen = new Map<string, number>();
  async function hasDirectoryAfterCleanup(): Promise<boolean> {
    for (let poll = 0; poll < 2; poll += 1) {
      await removeEmptiedStacks(fake, "/var/lib/corium", { seen, isBusy: () => false });
      await fake.clock.sleep(60_000);
    }
    return fake.node(`${K0S_MANIFESTS_DIR}/shop`) !== undefined;
  }
  create(WEB);
  expect(await hasDirectoryAfterCleanup()).toBe(true);
  k0s.stacks.there.delete("Deployment/shop/web");
  expect(await hasDirectoryAfterCleanup()).toBe(false);
  const warnings = [{ message: expect.stringContaining("no stack of this name"), hint: "the stacks are other" }];
  expect(await apply({ other: [SETTINGS] })).toMatchObject({ answer: { status: "unchanged", warnings } });
});
