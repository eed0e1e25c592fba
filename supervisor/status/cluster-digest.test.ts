import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { CLUSTER_CA_KEY_PATH, readClusterSettingsDigest } from "./cluster-digest.ts";

const first = `role: controller+worker
node: {name: n1, labels: {rack: a}}
cluster: {name: shop, endpoint: 192.0.2.9, subjectAltNames: [api.example.com]}
addons:
  - {name: ingress, chart: "oci://r.example.com/ingress", values: {password: hunter2}}
manifests: [{name: site, files: [{name: a.yaml, content: "{apiVersion: v1, kind: A, metadata: {name: x, namespace: default}}"}, {name: b.yaml, content: "{apiVersion: v1, kind: B, metadata: {name: x, namespace: default}}"}]}]
`;
const second = `manifests: [{name: site, files: [{name: b.yaml, content: "{apiVersion: v1, kind: B, metadata: {name: x, namespace: default}}"}, {name: a.yaml, content: "{apiVersion: v1, kind: A, metadata: {name: x, namespace: default}}"}]}]
role: controller
node: {name: n2}
storage: {type: etcd}
cluster: {subjectAltNames: [api.example.com], endpoint: 192.0.2.9, name: shop}
upgrades: {automatic: download, source: {url: https://localhost/corium}}
addons:
  - {chart: "oci://r.example.com/ingress", name: ingress, values: {password: hunter2}}
`;

async function digest(text: string, key: string | undefined): Promise<string | undefined> {
  const host = fakeHost({ files: key === undefined ? {} : { [CLUSTER_CA_KEY_PATH]: key } });
  return readClusterSettingsDigest(host, parseDocument(text, { nowMs: 0 }).document);
}

test("is equal on two controllers with the same cluster-wide settings", async () => {
  const one = await digest(first, "key of the CA");
  expect(one).toMatch(/^[0-9a-f]{64}$/);
  expect(await digest(second, "key of the CA")).toBe(one ?? "");
});

test.each([
  ["hunter2", "hunter3"],
  ["kind: B", "kind: C"],
  ["ingress, chart", "egress, chart"],
])("changes when %s changes", async (from, to) => {
  expect(await digest(first.replace(from, to), "key")).not.toBe((await digest(first, "key")) ?? "");
});

test("changes when the subject alternative names differ", async () => {
  expect(await digest(first.replace("[api.example.com]", "[]"), "key")).not.toBe((await digest(first, "key")) ?? "");
});

test("is keyed with the CA key, so that a reader cannot test password guesses against it", async () => {
  expect(await digest(first, "key of another CA")).not.toBe((await digest(first, "key of the CA")) ?? "");
  expect(await digest(first, undefined)).toBeUndefined();
});

test("is undefined on a worker", async () => {
  const worker = parseDocument("role: controller\n", { nowMs: 0 }).document;
  if (worker === undefined) throw new Error("not valid");
  const host = fakeHost({ files: { [CLUSTER_CA_KEY_PATH]: "key" } });
  expect(await readClusterSettingsDigest(host, { ...worker, role: "worker" })).toBeUndefined();
});

test("ignores a handed-over stack, whether or not the document still lists it", async () => {
  const network = "network: {cni: custom, handover: {mode: manual, stack: cni}}\n";
  const stack = `manifests: [{name: cni, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}]}]\n`;
  const read = (text: string, handedOver?: string) => {
    const { document } = parseDocument(`role: controller\n${text}`, { nowMs: 0 });
    if (document === undefined) throw new Error("not valid");
    return readClusterSettingsDigest(fakeHost({ files: { [CLUSTER_CA_KEY_PATH]: "key" } }), document, handedOver);
  };
  const [kept, dropped] = [network + stack, "network: {cni: custom}\n"];
  expect(await read(kept, "cni")).toBe((await read(dropped, "cni")) ?? "");
  // A controller that has not handed over yet still applies the stack when it becomes leader.
  expect(await read(kept)).not.toBe((await read(kept, "cni")) ?? "");
});
