import { describe, expect, test } from "bun:test";
import type * as z from "zod";
import { parseDocument } from "../config/load.ts";
import type { Document } from "../config/document.ts";
import { getFieldMeta } from "../config/schema/meta.ts";
import { documentSchema } from "../config/schema/root.ts";
import { getSchemaShape } from "../config/schema/walk.ts";
import type { ChartPresence } from "../k0s/charts/parse.ts";
import { makeDocument } from "../test/support/document-fixture.ts";
import { diffDocuments } from "./classify.ts";
import { diffFields } from "./fields.ts";

const options = { fingerprintKey: "key" };
const addon = (name: string, more: object = {}) => ({
  name,
  chart: `oci://r.example.com/${name}`,
  namespace: "default",
  ...more,
});

/**
 * Lists every classified field path in the schema, each with a function that builds a patch for that path. List entries
 * are named `x`.
 */
function mutations(
  schema: z.core.$ZodType,
  path = "",
  build: (value: unknown) => object = (v) => v as object,
): readonly { path: string; class: string; patch: (value: unknown) => object }[] {
  const shape = getSchemaShape(schema);
  const { class: fieldClass } = getFieldMeta(schema);
  if (fieldClass !== undefined)
    return /\]\.name$|^registries\[x\]\.host$/.test(path) ? [] : [{ path, class: fieldClass, patch: build }];
  if (shape.kind === "list")
    return mutations(shape.item, `${path}[x]`, (value) => build([{ name: "x", ...(value as object) }]));
  return Object.entries(shape.kind === "map" ? shape.fields : {}).flatMap(([key, field]) =>
    mutations(field, path === "" ? key : `${path}.${key}`, (value) => build({ [key]: value })),
  );
}

function merge(a: unknown, b: unknown): unknown {
  if (Array.isArray(a) && Array.isArray(b) && a.length === 1) return [merge(a[0], b[0])];
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null || Array.isArray(b)) return b;
  const keys = new Set([...Object.keys(a), ...Object.keys(b)]);
  const [left, right] = [a as Record<string, unknown>, b as Record<string, unknown>];
  return Object.fromEntries([...keys].map((key) => [key, key in right ? merge(left[key], right[key]) : left[key]]));
}

const entry = { name: "x" };
const full = {
  ...makeDocument({ role: "controller" }),
  addons: [addon("x")],
  manifests: [{ name: "x", files: [{ name: "x", content: "a" }] }],
  raid: [entry],
  luks: [entry],
  disks: [entry],
  wireguard: [entry],
  registries: [entry],
  install: { disk: "/dev/vda", wipe: false },
};

test("accepts adding or dropping the install block after installation, but refuses a different disk", () => {
  const without = makeDocument();
  const installed = { ...without, install: { disk: "/dev/vda", wipe: true } };
  const wanted = ["install.disk", "install.wipe"].map((path) => ({ path, class: "spent" }));
  for (const [before, after] of [
    [installed, without],
    [without, installed],
  ] as const) {
    expect(diffDocuments(before, after, options)).toMatchObject({
      result: "reconcilable",
      fields: wanted,
      restarts: [],
    });
  }
  const moved = { ...installed, install: { disk: "/dev/vdb", wipe: true } };
  expect(diffDocuments(installed, moved, options)).toMatchObject({ result: "refused" });
});

describe("subject alternative names", () => {
  const controller = (subjectAltNames: readonly string[], ha: object = {}) =>
    makeDocument({
      role: "controller",
      cluster: { name: "c", endpoint: "192.0.2.9", subjectAltNames },
      ha: { enabled: true, virtualIP: "192.0.2.9/24", authPass: "x", unicastPeers: ["192.0.2.2", "192.0.2.3"], ...ha },
    });
  const before = controller(["a.example.net", "b.example.net"]);

  test("can be changed with only a k0s restart", () => {
    expect(diffDocuments(before, controller(["a.example.net", "c.example.net"]), options)).toMatchObject({
      result: "reconcilable",
      fields: [{ path: "cluster.subjectAltNames", class: "safe" }],
      restarts: ["k0scontroller"],
    });
  });

  test("reordering names or peers, or spelling out a default, is no change and restarts nothing", () => {
    const peers = { unicastPeers: ["192.0.2.3", "192.0.2.2"], virtualRouterID: 51 };
    const same = controller(["b.example.net", "a.example.net"], peers);
    expect(diffDocuments(before, same, options)).toMatchObject({ result: "unchanged", fields: [] });
    const upgrades = { ...before.upgrades, automatic: "download" } as const;
    expect(diffDocuments(before, { ...same, upgrades }, options)).toMatchObject({
      result: "reconcilable",
      fields: [{ path: "upgrades.automatic" }],
      restarts: [],
    });
  });
});

test("reordering the members of a RAID array is no change", () => {
  const withArrayMembers = (...serials: string[]): Document => {
    const devices = serials.map((serial) => ({ serial }));
    const array = { name: "d", level: 1, devices, spares: [], filesystem: "ext4", wipe: false } as const;
    return makeDocument({ raid: [array] });
  };
  expect(diffDocuments(withArrayMembers("A", "B"), withArrayMembers("B", "A"), options)).toMatchObject({
    result: "unchanged",
    fields: [],
  });
  expect(diffDocuments(withArrayMembers("A", "B"), withArrayMembers("C", "A"), options).result).toBe("refused");
});

describe("the diff detects a change to every field", () => {
  for (const { path, class: wanted, patch } of mutations(documentSchema)) {
    test(`reports exactly one change for ${path}`, () => {
      const changed = merge(full, patch("another")) as object;
      expect(diffFields(full, changed).changes.map((one) => ({ path: one.path, class: one.class }))).toEqual([
        { path, class: wanted as "safe" },
      ]);
    });
  }

  test("the generated cases cover the whole schema", () => {
    expect(mutations(documentSchema).length).toBeGreaterThan(90);
  });
});

test("refuses a new namespace or chart for an add-on with a hint, until the old release is gone", () => {
  const before = makeDocument({ role: "single", addons: [addon("db"), addon("web")] });
  const moved = makeDocument({ role: "single", addons: [addon("db"), { ...addon("web"), namespace: "edge" }] });
  const refused = diffDocuments(before, moved, options);
  expect(refused).toMatchObject({ result: "refused", removed: [], moved: ["web"], restarts: [] });
  expect(refused.fields[0]?.hint).toContain("kubectl delete chart -n kube-system k0s-addon-chart-web");
  for (const [is, result] of [
    ["gone", "reconcilable"],
    ["leaving", "refused"],
  ] as const) {
    expect(diffDocuments(before, moved, { ...options, chartPresences: new Map([["web", { is }]]) }).result).toBe(
      result,
    );
  }
});

test("refuses dropping the addons list, naming each add-on and how to uninstall it", () => {
  const baseline = makeDocument({ addons: [addon("cert-manager"), addon("metallb")] });
  const diff = diffDocuments(baseline, makeDocument(), options);
  expect(diff.result).toBe("refused");
  expect(diff.removed.map(({ path }) => path)).toEqual(["addons[cert-manager]", "addons[metallb]"]);
  expect(diff.removed[0]?.hint).toContain("kubectl delete chart -n kube-system k0s-addon-chart-cert-manager");
  expect(diff.restarts).toEqual([]);
});

describe("a chart dropped from the document", () => {
  const both = makeDocument({ role: "controller", addons: [addon("cert-manager"), addon("metallb")] });
  const one = makeDocument({ role: "controller", addons: [addon("cert-manager")] });
  const diffWithPresence = (presence: ChartPresence | undefined, proposal = one) =>
    diffDocuments(both, proposal, {
      ...options,
      ...(presence === undefined ? {} : { chartPresences: new Map([["metallb", presence]]) }),
    });

  test("is a safe change once its Chart object is known to be gone", () => {
    expect(diffWithPresence({ is: "gone" })).toMatchObject({
      result: "reconcilable",
      fields: [{ path: "addons[metallb]", class: "safe", old: { name: "metallb" } }],
      removed: [],
      vanished: [],
      restarts: ["k0scontroller"],
    });
  });

  test.each([
    ["it is still installed", { is: "there" }, "kubectl delete chart -n kube-system k0s-addon-chart-metallb"],
    ["its uninstall is in progress", { is: "leaving" }, "apply again when its Chart object is gone"],
    ["the cluster is unreachable", { is: "unknown", why: "the connection was refused" }, "the connection was refused"],
  ] as const)("is refused while %s, with a matching hint", (_, standing, hint) => {
    const diff = diffWithPresence(standing);
    expect(diff).toMatchObject({ result: "refused", removed: [{ path: "addons[metallb]" }], vanished: ["metallb"] });
    expect(diff.removed[0]?.hint).toContain(hint);
  });

  test("by a patch that replaces the chart list is refused by name until every chart is gone", () => {
    const patch = { spec: { extensions: { helm: { charts: [{ name: "own", chartname: "oci://r/own" }] } } } };
    const replaced = makeDocument({ role: "controller", addons: both.addons, k0s: { patch } });
    const refused = diffWithPresence({ is: "gone" }, replaced);
    expect(refused.removed.map(({ path, name }) => `${path} ${name}`)).toEqual(["k0s.patch cert-manager"]);
    const gone = { is: "gone" } as const;
    const chartPresences = new Map(["cert-manager", "metallb"].map((name) => [name, gone] as const));
    expect(diffDocuments(both, replaced, { ...options, chartPresences }).result).toBe("reconcilable");
  });
});

describe("a stack that was handed over to GitOps", () => {
  const stack = (name: string, content = "{apiVersion: v1, kind: Namespace, metadata: {name: a}}") => ({
    name,
    files: [{ name: "a.yaml", content }],
  });
  const network = (handover: object | undefined) => ({
    ...makeDocument().network,
    cni: "custom" as const,
    ...(handover === undefined ? {} : { handover: { mode: "manual" as const, ...handover } }),
  });
  const handover = { stack: "cni", application: { name: "cni", namespace: "argocd" } };
  const before = makeDocument({ network: network(handover), manifests: [stack("cni"), stack("site")] });
  const dropped = makeDocument({ network: network(undefined), manifests: [stack("site")] });
  const diff = (from: Document, to: Document, handedOver?: string) =>
    diffDocuments(from, to, { ...options, ...(handedOver === undefined ? {} : { handedOver }) });

  test("can be dropped together with network.handover, without a restart", () => {
    expect(diff(before, dropped).result).toBe("refused");
    const now = diff(before, dropped, "cni");
    expect(now).toMatchObject({ result: "reconcilable", removed: [], restarts: [] });
    expect(now.fields.map(({ path, class: kind }) => `${path} ${kind}`)).toEqual([
      "manifests[cni] safe",
      "network.handover.application.name host",
      "network.handover.application.namespace host",
      "network.handover.mode host",
      "network.handover.stack host",
    ]);
  });

  test.each([
    [
      "changed content",
      before,
      makeDocument({ network: network(handover), manifests: [stack("cni", "{}"), stack("site")] }),
    ],
    [
      "an added file",
      before,
      makeDocument({
        network: network(handover),
        manifests: [{ name: "cni", files: [...stack("cni").files, { name: "b.yaml", content: "{}" }] }, stack("site")],
      }),
    ],
    [
      "a removed file",
      before,
      makeDocument({ network: network(handover), manifests: [{ name: "cni", files: [] }, stack("site")] }),
    ],
    ["adding it back after it was dropped", dropped, before],
  ])("cannot be edited: %s", (_, from, to) => {
    expect(diff(from, to, "cni")).toMatchObject({ result: "refused", reason: "handed-over" });
  });

  test("does not allow dropping another stack or changing the application", () => {
    expect(
      diff(before, makeDocument({ network: network(handover), manifests: [stack("cni")] }), "cni").removed,
    ).toMatchObject([{ name: "site" }]);
    const other = { ...handover, application: { name: "other", namespace: "argocd" } };
    expect(
      diff(before, makeDocument({ network: network(other), manifests: before.manifests }), "cni").fields,
    ).toMatchObject([{ path: "network.handover.application.name", class: "immutable" }]);
  });
});

test("refuses a worker's document on a controller and names the role field", () => {
  const diff = diffDocuments(makeDocument({ role: "controller" }), makeDocument({ role: "worker" }), options);
  expect(diff.fields.map(({ path }) => path)).toContain("role");
  expect(diff.result).toBe("refused");
});

test("an object moved to another file of its stack does not count as removed", () => {
  const ns = "{apiVersion: v1, kind: Namespace, metadata: {name: a}}";
  const map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: a}}";
  const stack = (one: string, two: string) =>
    makeDocument({
      manifests: [
        {
          name: "site",
          files: [
            { name: "1.yaml", content: one },
            { name: "2.yaml", content: two },
          ],
        },
      ],
    });
  const both = stack(`${ns}\n---\n${map}\n`, "");
  expect(diffDocuments(both, stack(ns, map), options).result).toBe("reconcilable");
  expect(diffDocuments(both, stack(ns, ""), options).removed.map(({ name }) => name)).toEqual([
    "site/1.yaml/ConfigMap/a/a",
  ]);
});

test("names an object that is removed from a List", () => {
  const list = (...names: string[]) =>
    makeDocument({
      manifests: [
        {
          name: "s",
          files: [
            {
              name: "l.yaml",
              content: JSON.stringify({
                apiVersion: "v1",
                kind: "List",
                items: names.map((name) => ({ apiVersion: "v1", kind: "Namespace", metadata: { name } })),
              }),
            },
          ],
        },
      ],
    });
  expect(diffDocuments(list("a", "b"), list("a"), options).removed.map(({ name }) => name)).toEqual([
    "s/l.yaml/Namespace/b",
  ]);
});

describe("a k0s patch that overrides settings Corium manages", () => {
  const patched = (spec: object): Document => makeDocument({ role: "controller", k0s: { patch: { spec } } });
  const plain = makeDocument({ role: "controller" });

  test("is refused without ownPatch, and the overridden paths are listed", () => {
    const diff = diffDocuments(plain, patched({ storage: { type: "kine" } }), options);
    expect(diff).toMatchObject({
      result: "refused",
      reason: "patch-overrides",
      overrides: ["spec.storage"],
      restarts: [],
    });
    const owned = diffDocuments(plain, patched({ storage: { type: "kine" } }), { ...options, acknowledgesPatch: true });
    expect(owned).toMatchObject({ result: "reconcilable", restarts: ["k0scontroller"] });
    expect(owned.reason).toBeUndefined();
  });

  test("needs no new ownPatch when the override is unchanged", () => {
    const before = patched({ network: { podCIDR: "10.250.0.0/16" } });
    const next = patched({ network: { podCIDR: "10.250.0.0/16" }, konnectivity: { agentPort: 8232 } });
    expect(diffDocuments(before, next, options).result).toBe("reconcilable");
    expect(diffDocuments(before, plain, options).reason).toBe("patch-overrides");
  });

  test("is detected when it removes certificate names, the virtual IP or an add-on's repository", () => {
    const repository = { name: "r", url: "https://r.example.com" };
    const whole = makeDocument({
      role: "controller",
      cluster: { name: "c", endpoint: "192.0.2.9", subjectAltNames: ["a.example.net"] },
      ha: { enabled: true, virtualIP: "192.0.2.9/24", authPass: "x", unicastPeers: ["192.0.2.3", "192.0.2.2"] },
      addons: [addon("x", { repository })],
    });
    const overridesOf = (spec: object, more: Partial<Document> = {}): readonly string[] =>
      diffDocuments(whole, { ...whole, ...more, k0s: { patch: { spec } } }, options).overrides;
    const helm = (...repositories: object[]): object => ({ extensions: { helm: { repositories } } });
    const own = { name: "own", url: "https://own.example.com" };
    expect(overridesOf({ api: { sans: ["b.example.net"] } })).toEqual(["spec.api.sans"]);
    expect(overridesOf({ api: { sans: ["b.example.net", "a.example.net", "192.0.2.9"] } })).toEqual([]);
    expect(overridesOf(helm(own))).toEqual(["spec.extensions.helm.repositories"]);
    expect(overridesOf(helm({ ...repository, url: own.url }))).toEqual(["spec.extensions.helm.repositories"]);
    expect(overridesOf(helm(own, repository))).toEqual([]);
    expect(overridesOf({ network: { controlPlaneLoadBalancing: { enabled: false } } })).toEqual([
      "spec.network.controlPlaneLoadBalancing.enabled",
    ]);
    // A change made by the document's own fields is not an override, whatever else the patch does.
    const ha = { ...whole.ha, unicastPeers: ["192.0.2.2", "192.0.2.3"] };
    const cluster = { ...whole.cluster, subjectAltNames: ["c.example.net"] };
    expect(overridesOf({ api: { extraArgs: { v: "4" } } }, { ha, cluster })).toEqual([]);
  });

  test("is not reported when the patch touches only other settings", () => {
    expect(diffDocuments(plain, patched({ api: { extraArgs: { v: "4" } } }), options).result).toBe("reconcilable");
  });
});

test("a reordered list together with a host change restarts nothing", () => {
  const baseline = makeDocument({ addons: [addon("a"), addon("b")] });
  const proposal = makeDocument({
    addons: [addon("b"), addon("a")],
    upgrades: { automatic: "apply", schedule: "daily" },
  });
  expect(diffDocuments(baseline, proposal, options)).toMatchObject({ result: "reconcilable", restarts: [] });
});

test("refuses a new virtual IP on a running cluster, and leaves a new interface for it to the node to check", () => {
  const ha = (virtualIP: string, more: object = {}) =>
    makeDocument({ role: "controller", ha: { enabled: true, authPass: "x", virtualIP, ...more } });
  const refused = (proposal: ReturnType<typeof ha>) => {
    const { result, fields } = diffDocuments(ha("10.0.0.5/24"), proposal, options);
    return [result, ...fields.map(({ path, class: kind }) => `${path} ${kind}`)];
  };
  expect(refused(ha("10.0.0.6/24"))).toEqual(["refused", "ha.virtualIP immutable"]);
  expect(refused(ha("10.0.0.5/24", { interface: "eth0.7" }))).toEqual(["reconcilable", "ha.interface safe"]);
});

test("shows secrets as fingerprints that depend on the secret and the key", () => {
  const ha = (authPass: string) =>
    makeDocument({ role: "controller", ha: { enabled: true, authPass, virtualIP: "192.0.2.9/24" } });
  const diff = diffDocuments(ha("hunter22"), ha("swordfis"), options);
  expect(JSON.stringify(diff)).not.toMatch(/hunter22|swordfis/);
  const other = diffDocuments(ha("hunter22"), ha("swordfis"), { fingerprintKey: "another" });
  expect(other.fields[0]?.old).not.toEqual(diff.fields[0]?.old);
  const values = (password: string) => makeDocument({ addons: [addon("a", { values: { admin: { password } } })] });
  expect(JSON.stringify(diffDocuments(values("hunter22"), values("swordfis"), options))).not.toMatch(
    /hunter22|swordfis/,
  );
});

test("a parsed document with every optional block is unchanged compared with itself", () => {
  const text = `role: controller
backup: {enabled: true}
network: {cni: custom, handover: {mode: manual, stack: cni}}
manifests: [{name: cni, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}]}]
api: {enabled: true}
install: {disk: /dev/vda}
`;
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error("not valid");
  expect(diffDocuments(document, document, options)).toMatchObject({ result: "unchanged", fields: [], removed: [] });
});

test("compares a manifest that has more than a hundred YAML aliases", () => {
  const content = `{apiVersion: v1, kind: List, x: &x {a: b}, y: [${"*x ,".repeat(300)}], items: []}`;
  const text = `role: single\nmanifests: [{name: a, files: [{name: a.yaml, content: '${content}'}]}]\n`;
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error("it is valid");
  expect(diffDocuments(document, document, { fingerprintKey: "k" }).result).toBe("unchanged");
});
