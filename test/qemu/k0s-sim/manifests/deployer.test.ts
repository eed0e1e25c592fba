/** Tests that the simulator handles manifest stacks as the real k0s was observed to, using a fake clock. */
import { afterEach, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createSimGarbageCollector } from "../garbage.ts";
import { findResourceTypeByName, type SimKubeObject } from "../resources.ts";
import { openSimObjectStore, type SimObjectStore } from "../store.ts";
import { createSimManifestDeployer } from "./deployer.ts";

let directory: string;
let store: SimObjectStore;
let nowMs: number;
let poll: () => void;
let logLines: string[];
let stderr: { mockRestore(): void };

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "manifests-"));
  store = openSimObjectStore(join(directory, "db"));
  nowMs = 0;
  logLines = [];
  stderr = spyOn(process.stderr, "write").mockImplementation((text) => {
    logLines.push(String(text).replace(/^time="[^"]*" /, ""));
    return true;
  });
  start();
});
afterEach(() => {
  stderr.mockRestore();
  store.close();
  rmSync(directory, { recursive: true, force: true });
});

function start(): void {
  const options = { store, leads: () => true, nowMs: () => nowMs };
  const deploy = createSimManifestDeployer({ ...options, root: join(directory, "stacks") });
  const collect = createSimGarbageCollector({ ...options, isSingle: false });
  poll = () => {
    deploy();
    collect();
  };
}
function advanceSeconds(seconds: number): void {
  for (let tick = 0; tick < seconds * 10; tick += 1) {
    poll();
    nowMs += 100;
  }
}
function write(stack: string, name: string, text: string): string {
  mkdirSync(join(directory, "stacks", stack), { recursive: true });
  writeFileSync(join(directory, "stacks", stack, name), text);
  return join(directory, "stacks", stack, name);
}
const configMap = (name: string, namespace = "namespace: default"): string =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\n  ${namespace}\ndata: {a: b}\n`;
const WIDGET =
  "apiVersion: widgets.example.org/v1\nkind: Widget\nmetadata:\n  name: w\n  namespace: default\nspec: {}\n";
const WIDGET_CRD = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.widgets.example.org}
spec:
  group: widgets.example.org
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, storage: true}]
`;
const findObject = (kind: string, name: string): SimKubeObject | undefined => {
  const resource = findResourceTypeByName(store.resources(), kind);
  return resource === undefined ? undefined : store.get(resource, "default", name);
};

describe("rejected objects", () => {
  test("do not block the others, and are tried ten times within a minute before k0s gives up", () => {
    write("site", "a.yaml", configMap("a"));
    write("site", "b.yaml", `${WIDGET}---\n${configMap("c-nons", "labels: {}")}`);
    advanceSeconds(3);
    expect([findObject("configmap", "a") === undefined, findObject("configmap", "c-nons")]).toEqual([false, undefined]);
    advanceSeconds(62);
    const error = `error="cannot create resource c-nons: the server does not allow this method on the requested resource\\nmapping error: no matches for kind \\"Widget\\" in version \\"widgets.example.org/v1\\""`;
    const tries = logLines.filter((line) => line.startsWith("level=warning"));
    expect(tries).toHaveLength(10);
    expect(tries.at(-1)).toBe(
      `level=warning msg="Failed to apply manifests in attempt #10, retrying after backoff" component=applier-site ${error}\n`,
    );
    expect(logLines.at(-1)).toBe(`level=error msg="Failed to apply manifests" component=applier-site ${error}\n`);
    const lines = logLines.length;
    advanceSeconds(600);
    expect(logLines).toHaveLength(lines);
  });

  test("whose CRD arrives later are created only when a file of the stack is touched", () => {
    const file = write("site", "w.yaml", WIDGET);
    advanceSeconds(70);
    write("kinds", "kind.yaml", WIDGET_CRD);
    advanceSeconds(60);
    expect(findObject("widgets", "w")).toBeUndefined();
    utimesSync(file, 1, 1);
    advanceSeconds(5);
    expect(findObject("widgets", "w")).toBeObject();
  });

  test("prevent pruning of objects that were removed from the stack", () => {
    write("site", "a.yaml", configMap("a"));
    advanceSeconds(3);
    rmSync(join(directory, "stacks/site/a.yaml"));
    write("site", "w.yaml", WIDGET);
    advanceSeconds(70);
    expect(findObject("configmap", "a")?.metadata.deletionTimestamp).toBeUndefined();
  });
});

describe("the objects of a stack", () => {
  beforeEach(() => {
    write("site", "a.yaml", configMap("a"));
    advanceSeconds(3);
    expect(findObject("configmap", "a")).toBeObject();
  });
  const remove = (path: string): void => rmSync(join(directory, "stacks", path), { recursive: true });

  test.each(["site", "site/a.yaml"])("are deleted within seconds if %s is removed while k0s runs", (path) => {
    remove(path);
    advanceSeconds(8);
    expect(findObject("configmap", "a")).toBeUndefined();
  });
  test("stay forever if its directory is removed while k0s is stopped", () => {
    remove("site");
    start();
    advanceSeconds(600);
    expect(findObject("configmap", "a")?.metadata.deletionTimestamp).toBeUndefined();
  });
  test("are deleted at the next start if it was emptied while k0s was stopped, but stay visible for a while", () => {
    remove("site/a.yaml");
    start();
    advanceSeconds(15);
    expect(findObject("configmap", "a")?.metadata).toMatchObject({
      deletionTimestamp: expect.any(String),
      finalizers: ["foregroundDeletion"],
    });
    advanceSeconds(10);
    expect(findObject("configmap", "a")).toBeUndefined();
  });
});
