/** Tests that the simulator handles add-ons as the real k0s was observed to, using a fake clock. */
import { afterEach, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { SimChartConfig, SimClusterConfig } from "../config.ts";
import { createSimGarbageCollector } from "../garbage.ts";
import { findResourceTypeByName, type SimKubeObject } from "../resources.ts";
import { openSimObjectStore, type SimObjectStore } from "../store.ts";
import { createSimHelmController, type SimHelmController } from "./extension.ts";
import { listHelmRevisions } from "./records.ts";
import { readSimChartStatus } from "./release.ts";

let directory: string;
let store: SimObjectStore;
let nowMs: number;
let extension: SimHelmController;
let collect: () => void;
let stderr: { mockRestore(): void };

beforeEach(() => {
  stderr = spyOn(process.stderr, "write").mockReturnValue(true);
  directory = mkdtempSync(join(tmpdir(), "helm-"));
  mkdirSync(join(directory, "etc/k0s/sim-faults"), { recursive: true });
  process.env["K0S_SIM_ROOT"] = directory;
  store = openSimObjectStore(join(directory, "db"));
  nowMs = 0;
});
afterEach(() => {
  stderr.mockRestore();
  delete process.env["K0S_SIM_ROOT"];
  store.close();
  rmSync(directory, { recursive: true, force: true });
});

const setFault = (name: string, content: string): void =>
  writeFileSync(join(directory, "etc/k0s/sim-faults", name), content);
const chart = (name: string, overrides: Partial<SimChartConfig> = {}): SimChartConfig => ({
  name,
  chartname: `r/${name}`,
  namespace: "apps",
  version: "1.2.3",
  ...overrides,
});

/** Starts the simulated k0s with these add-ons in its configuration. */
function start(...charts: readonly SimChartConfig[]): void {
  const config = { spec: { extensions: { helm: { charts } } } } as unknown as SimClusterConfig;
  const options = { store, leads: () => true, nowMs: () => nowMs };
  extension = createSimHelmController({ ...options, config });
  collect = createSimGarbageCollector({ ...options, isSingle: true });
  advanceSeconds(2);
}
function advanceSeconds(seconds: number): void {
  for (let tick = 0; tick < seconds * 4; tick += 1) {
    extension.look();
    collect();
    nowMs += 250;
  }
}
function objectOf(name: string): SimKubeObject | undefined {
  const charts = findResourceTypeByName(store.resources(), "charts");
  return charts === undefined ? undefined : store.get(charts, "kube-system", `k0s-addon-chart-${name}`);
}
const status = (name: string) => readSimChartStatus(objectOf(name) ?? ({} as SimKubeObject));
const revisions = (...names: readonly string[]): readonly unknown[] => names.map((name) => status(name).revision);

describe("a version that YAML parses as a number", () => {
  test("silently blocks every add-on, although the other Chart objects are still updated", () => {
    start(chart("web"), chart("db"));
    expect(revisions("web", "db")).toEqual([1, 1]);
    start(chart("web", { values: "a: 2\n" }), chart("bad", { version: "1.10" }), chart("new"));
    advanceSeconds(300);
    expect([objectOf("bad"), status("new"), revisions("web", "db")]).toEqual([undefined, {}, [1, 1]]);
    expect(objectOf("web")?.["spec"]).toMatchObject({ values: expect.stringContaining("a: 2") });
    // Once the version is corrected, everything is installed within seconds.
    start(chart("web", { values: "a: 2\n" }), chart("bad", { version: '"1.10"' }), chart("new"));
    expect(revisions("web", "bad", "new")).toEqual([2, 1, 1]);
    expect(status("bad").version).toBe("1.10.0");
  });
  test.each(["1", "1e3", "1_0"])("%p counts as a number", (version) => {
    start(chart("web"), chart("bad", { version }));
    expect(revisions("web")).toEqual([undefined]);
  });
  test.each(["1.10.0", "v1.10", "~1.10", "^1.10", "1.x", "2024-01-01", '">=1.2"', '"*"', "~"])(
    "%p does not count as a number",
    (version) => {
      start(chart("web"), chart("good", { version }));
      expect(revisions("web", "good")).toEqual([1, 1]);
    },
  );
  test.each(["123", "on", "1e3"])("the name %p causes the same failure", (name) => {
    start(chart("web"), chart(name));
    expect(revisions("web")).toEqual([undefined]);
  });
});

test("a version range without inner quotes is invalid YAML and blocks all Chart objects", () => {
  start(chart("bad", { version: ">=1.2" }), chart("web"));
  advanceSeconds(60);
  expect(objectOf("web")).toBeUndefined();
});

describe("an add-on that failed", () => {
  test("has no revision if Helm created no release, and gets one once corrected", () => {
    setFault("chart-fails", "web@0.1.0 unknown-kind");
    start(chart("web", { version: "0.1.0" }));
    const { updated, error, ...rest } = status("web");
    expect(Object.keys(rest)).toEqual(["valuesHash"]);
    expect(error).toStartWith(
      `can't reconcile installation for "k0s-addon-chart-web": an error occurred while uninstalling: uninstall: Release not loaded: web: release: not found; original install error: unable to build kubernetes objects`,
    );
    start(chart("web", { version: "0.2.0" }));
    expect(status("web")).toMatchObject({ revision: 1, releaseName: "web", version: "0.2.0" });
    expect(status("web").error).toBeUndefined();
    expect(status("web").updated).not.toBe(updated);
  });
  test("has revision 1 but no release name after a readiness timeout, and revision 1 again once corrected", () => {
    setFault("chart-fails", "web@0.1.0");
    start(chart("web", { version: "0.1.0" }));
    expect(status("web")).toMatchObject({ revision: 1, version: "0.1.0", error: expect.stringContaining("original") });
    expect(status("web").releaseName).toBeUndefined();
    start(chart("web", { version: "0.2.0" }));
    expect(status("web")).toMatchObject({ revision: 1, releaseName: "web", version: "0.2.0" });
  });
  test("is retried immediately, and then with exponential backoff", () => {
    setFault("chart-fails", "web");
    start(chart("web"));
    const tries = new Set<string | undefined>();
    for (let second = 0; second < 8; second += 1) {
      advanceSeconds(1);
      tries.add(status("web").updated);
    }
    const { updated } = status("web");
    advanceSeconds(2);
    expect(tries.size).toBeGreaterThan(2);
    expect(status("web").updated).toBe(updated);
  });
  test("cannot be removed if it was never installed, until its status names the release", () => {
    setFault("chart-fails", "web");
    start(chart("web"));
    setFault("chart-fails", "");
    start();
    advanceSeconds(300);
    expect(objectOf("web")?.metadata.deletionTimestamp).toBeString();
    // Adding it again does not install it either.
    start(chart("web"));
    advanceSeconds(60);
    expect(status("web").releaseName).toBeUndefined();
    const object = objectOf("web");
    if (object !== undefined) store.put({ ...object, status: { releaseName: "web", namespace: "apps" } });
    start();
    advanceSeconds(20);
    expect(objectOf("web")).toBeUndefined();
  });
});

test("a removed add-on disappears after 15 seconds and one spurious error", () => {
  start(chart("web"));
  start();
  advanceSeconds(10);
  expect(objectOf("web")?.metadata.deletionTimestamp).toBeString();
  advanceSeconds(5);
  expect([objectOf("web"), listHelmRevisions(store, "apps", "web")]).toEqual([undefined, []]);
});

describe("each start of k0s", () => {
  test.each([undefined, "~1.10", "1.10.x", '"1.10"'])("upgrades an add-on with the version %p", (version) => {
    const { version: _exact, ...bare } = chart("web");
    const addon = version === undefined ? bare : { ...bare, version };
    for (const revision of [1, 2, 3]) {
      start(addon);
      expect(revisions("web")).toEqual([revision]);
    }
  });
  test("leaves an add-on with an exact version alone", () => {
    for (let time = 0; time < 3; time += 1) start(chart("web"));
    expect(revisions("web")).toEqual([1]);
  });
  test("upgrades an add-on whose namespace was changed, but does not move it", () => {
    start(chart("web"));
    for (const revision of [2, 3]) {
      start(chart("web", { namespace: "shop" }));
      expect(status("web")).toMatchObject({ revision, namespace: "apps" });
    }
  });
});

test("pinning the running version changes the object's generation but not its status", () => {
  start(chart("web", { version: '">=1.2"' }));
  const before = status("web");
  const generation = objectOf("web")?.metadata.generation ?? 0;
  start(chart("web", { version: "1.2.0" }));
  expect([status("web"), objectOf("web")?.metadata.generation]).toEqual([before, generation + 1]);
});

test("a volume claim makes forced upgrades fail, but not unforced ones", () => {
  setFault("chart-volume", "web");
  start(chart("web"));
  start(chart("web", { version: "1.2.4" }));
  expect(status("web")).toMatchObject({ revision: 1, version: "1.2.3", error: expect.stringContaining("immutable") });
  start(chart("web", { version: "1.2.4", forceUpgrade: false }));
  expect(status("web")).toMatchObject({ version: "1.2.4" });
  expect(status("web").error).toBeUndefined();
});

describe("an upgrade that is interrupted", () => {
  const hang = (): void => {
    start(chart("web"));
    setFault("chart-hangs", "web@1.2.4");
    start(chart("web", { version: "1.2.4" }));
  };
  const record = (): unknown => listHelmRevisions(store, "apps", "web")[0]?.status;

  test.each([
    ["by a stop of k0s", true, "pending-rollback"],
    ["by a power cut", false, "pending-upgrade"],
  ])("%s stays in progress until Helm's release record is deleted", (_name, isStopped, pendingStatus) => {
    hang();
    if (isStopped) expect(extension.interrupt()).toBe(true);
    setFault("chart-hangs", "");
    start(chart("web", { version: "1.2.4" }));
    advanceSeconds(600);
    expect(record()).toBe(pendingStatus);
    expect(status("web").error).toEndWith("another operation (install/upgrade/rollback) is in progress");
    const secrets = findResourceTypeByName(store.resources(), "secrets");
    for (const secret of secrets === undefined ? [] : store.list(secrets, "apps"))
      if (secret.metadata.labels?.["status"] === pendingStatus) store.remove(secret);
    advanceSeconds(1000);
    expect(status("web")).toMatchObject({ revision: 2, version: "1.2.4" });
  });
  test("is repaired by k0s if it was the first install", () => {
    setFault("chart-hangs", "web");
    start(chart("web"));
    expect(record()).toBe("pending-install");
    expect(extension.interrupt()).toBe(false);
    setFault("chart-hangs", "");
    start(chart("web"));
    expect(status("web")).toMatchObject({ revision: 1, releaseName: "web" });
  });
});
