import { expect, test } from "bun:test";
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import { type RestoreDocumentComparison, listResourcesLostByRestore } from "./removals.ts";
import { generateBackupKeyPair } from "../../../test/support/sample-backup.ts";

const { recipient } = await generateBackupKeyPair();

function documentWith(fields: object): Document {
  const { document, findings } = parseDocument(JSON.stringify({ role: "single", ...fields }), {
    nowMs: NOW_MS_FOR_APPLIED_DOCUMENT,
  });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

const addon = (name: string, version = "1.0.0") => ({
  name,
  chart: `oci://r.example/${name}`,
  version,
  namespace: "apps",
});
const stack = (name: string, ...maps: readonly string[]) => ({
  name,
  files: maps.map((map) => ({
    name: `${map}.yaml`,
    content: JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: map, namespace: "apps" } }),
  })),
});
const compare = (before: object, after: object, overrides: Partial<RestoreDocumentComparison> = {}) =>
  listResourcesLostByRestore({
    before: documentWith(before),
    after: documentWith(after),
    addons: [],
    handedOver: undefined,
    strayStacks: [],
    ...overrides,
  });

test("removes nothing if the document is unchanged", () => {
  const fields = { addons: [addon("db")], manifests: [stack("site", "a")] };
  expect(compare(fields, fields, { addons: ["db"] })).toEqual({
    lost: [],
    warnings: [],
    conflicts: [],
    documentChanges: [],
  });
});

test("lists add-ons that are dropped or changed, including those that only the cluster had", () => {
  const before = { addons: [addon("db"), addon("web"), addon("same")] };
  const after = { addons: [addon("web", "2.0.0"), addon("same"), addon("new")] };
  expect(compare(before, after, { addons: ["db", "of-the-leader"] }).lost).toEqual([
    expect.stringContaining("add-on db and its volume claims"),
    "objects of add-on web that are not in its new Helm release: the document changes its version",
    expect.stringContaining("add-on of-the-leader and its volume claims"),
  ]);
});

test("lists each object that a stack loses, and warns that a dropped stack keeps its objects", () => {
  const before = { manifests: [stack("site", "a", "b"), stack("old", "c")] };
  expect(compare(before, { manifests: [stack("site", "a"), stack("new", "d")] })).toMatchObject({
    conflicts: [{ subject: "manifests.site" }],
    lost: ["ConfigMap/apps/b: not in the document's stack site, so k0s deletes them"],
    warnings: [
      expect.stringContaining("stack new is not in the backup's"),
      expect.stringContaining("stack old is not in the document: its objects stay"),
    ],
  });
});

test("reports no loss for a handed-over stack, regardless of the document", () => {
  for (const after of [{}, { manifests: [stack("cni", "a")] }])
    expect(compare({ manifests: [stack("cni", "a", "b")] }, after, { handedOver: "cni" })).toMatchObject({
      conflicts: [],
      lost: [],
      warnings: [],
    });
});

test("lists the components that k0s.patch removes", () => {
  const patched = (spec: object) => ({ k0s: { patch: { spec } } });
  const before = patched({ workerProfiles: [{ name: "big", values: {} }] });
  expect(compare(before, patched({ network: { kubeProxy: { disabled: true } } })).lost).toEqual([
    expect.stringContaining("kube-proxy"),
    expect.stringContaining("worker profile big"),
  ]);
});

test("needs a choice for an add-on that is missing or older, but not for a newer one", () => {
  const before = { addons: [addon("db", "16.4.0"), addon("web", "1.9.0"), addon("cache")] };
  const { conflicts, documentChanges } = compare(before, { addons: [addon("db", "12.1.0"), addon("web", "1.10.0")] });
  expect(conflicts).toMatchObject([
    {
      subject: "addons.db",
      sides: [
        { id: "backup", instead: expect.stringContaining("16.4.0") },
        { id: "file", description: expect.stringContaining("12.1.0") },
      ],
    },
    { subject: "addons.cache" },
  ]);
  expect(documentChanges).toEqual([
    'addons[db].version: "16.4.0" → "12.1.0"',
    'addons[web].version: "1.9.0" → "1.10.0"',
    "addons[cache]: removed",
  ]);
});

const backingUp = (volumes?: object, secretAccessKey = "first-secret") => ({
  volumes: {},
  backup: {
    enabled: true,
    recipients: [recipient],
    s3: { endpoint: "https://s3.test", bucket: "shop", accessKeyId: "id", secretAccessKey },
    volumes,
  },
});

test("needs a choice if the document would take the volumes from another destination", () => {
  const before = backingUp({});
  const withBucket = (s3: object) => ({ ...before, backup: { ...before.backup, s3: { ...before.backup.s3, ...s3 } } });
  for (const moved of [{ folder: "old" }, { bucket: "old" }])
    expect(compare(before, withBucket(moved)).conflicts).toMatchObject([{ subject: "backup.s3" }]);
  expect(compare(before, backingUp({ path: "/srv/old" })).conflicts).toMatchObject([
    { subject: "backup.volumes.path" },
  ]);
  expect(compare(before, withBucket({ endpoint: "https://nearer.test" })).conflicts).toEqual([]);
});

test("needs a choice if the document would leave copies unrestored", () => {
  const before = backingUp({ directories: ["/var/lib/shop"] });
  expect(compare(before, backingUp({ enabled: false })).conflicts).toMatchObject([{ subject: "backup.volumes" }]);
  expect(compare(before, backingUp({})).conflicts).toMatchObject([{ subject: "backup.volumes.directories" }]);
  expect(compare(backingUp({}), before).conflicts).toEqual([]);
});

test("shows neither a changed secret nor its fingerprint", () => {
  expect(compare(backingUp(), backingUp(undefined, "second-secret")).documentChanges).toEqual([
    "backup.s3.secretAccessKey: changed",
  ]);
});
