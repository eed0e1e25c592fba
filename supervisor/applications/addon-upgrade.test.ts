/** Tests a failing upgrade as an apply and the add-on watches of several controllers see it. */
import { expect, test } from "bun:test";
import { readChartStates, waitForCharts } from "../../k0s/charts/query.ts";
import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { FAKE_KUBECONFIG } from "../../test/support/fake-nodes-api.ts";
import { createAddonWatcher } from "./addon-watch.ts";

const UNIT = "k0scontroller.service";
const ROLLED_BACK = "release web failed, and has been rolled back due to atomic being set: context deadline exceeded";
const CAUSE = "image web:2 cannot be pulled";
const BROKEN = { version: "2.0.0" };

/** Version 2.0.0 waits 90 s for its image, and the rollback then waits 15 s for the previous pod. */
async function startCluster(controllers = 1, first: object = {}) {
  const k0s = fakeK0s({ slowness: 0 });
  const host = fakeHost({ programs: { k0s: k0s.program }, units: { [UNIT]: { activeState: "inactive" } } });
  const { charts } = k0s;
  const attemptsMs: number[] = [];
  charts.fails = ({ version }) => (version === BROKEN.version ? ROLLED_BACK : undefined);
  charts.upgradeMs = ({ version }) => {
    if (version === BROKEN.version) attemptsMs.push(host.clock.nowMs());
    return 105_000;
  };
  host.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
  host.setHttp(async ({ url }) => {
    const sinceMs = attemptsMs.at(-1) ?? 0;
    const ageMs = host.clock.nowMs() - sinceMs;
    const attempt = charts.objects.get("web")?.attempt;
    if (attempt?.spec.version === BROKEN.version && ageMs >= 90_000) charts.pending.set(attempt.key, sinceMs + 90_000);
    const waiting = { reason: ageMs < 90_000 ? "ErrImagePull" : "ContainerCreating" };
    const status = { containerStatuses: [{ image: "web:2", state: { waiting } }] };
    const items = ageMs < 105_000 ? [{ metadata: { labels: { release: "web" } }, status }] : [];
    return ok({ status: url.endsWith("/pods") ? 200 : 404, url, body: Buffer.from(JSON.stringify({ items })) });
  });
  const state = createInMemoryState();
  const watchers = Array.from({ length: controllers }, () =>
    createAddonWatcher({ host, state, isController: () => true, memoryPath: "/run/addons.json", emit() {} }),
  );
  const configure = (fields: object): void => {
    const chart = { name: "web", namespace: "apps", chartname: "r/web", version: "1.0.0", timeout: "90s", ...fields };
    host.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts: [chart] } } } }));
  };
  const restart = async (fields: object): Promise<void> => {
    configure(fields);
    await host.systemd.restart(UNIT);
  };
  const apply = async (fields: object): Promise<string> => {
    const before = await readChartStates(host);
    await restart(fields);
    const wanted = { names: ["web"], before: before.ok ? before.value : new Map() };
    const done = await waitForCharts({ host, report() {} }, wanted);
    return done.ok ? "released" : formatError(done.error);
  };
  const watch = async (polls: number) => {
    for (let poll = 0; poll < polls; poll += 1) {
      await host.clock.sleep(20_000);
      for (const watcher of watchers) await watcher.round();
    }
    return watchers.at(-1)?.addons()?.[0];
  };
  await apply(first);
  await watch(1);
  const chartName = () => charts.objects.get("web")?.spec.chartName;
  return { charts, state, attemptsMs, watchers, configure, restart, apply, watch, chartName };
}

test("a failed upgrade names its image and the previous version, and is tried only once", async () => {
  const cluster = await startCluster();
  const explained = new RegExp(`${CAUSE}[^]*previous settings \\(version 1\\.0\\.0\\)`);
  expect(await cluster.apply(BROKEN)).toMatch(explained);
  expect((await cluster.watch(1))?.problem).toMatch(explained);
  cluster.watchers[0]?.wake();
  expect(cluster.watchers[0]?.addons()?.[0]?.problem).toMatch(explained);
  await cluster.restart(BROKEN);
  expect(await cluster.watch(20)).toMatchObject({ state: "failing", paused: true, version: "1.0.0" });
  expect(cluster.attemptsMs).toHaveLength(1);
});

test.each([
  ["a revert", { version: "1.0.0" }],
  ["a correction", { version: "2.0.1" }],
  ["another timeout", { ...BROKEN, timeout: "2m" }],
])("the watches of three controllers pause an upgrade until %s is applied", async (_, fields) => {
  const cluster = await startCluster(3);
  await cluster.restart(BROKEN);
  expect((await cluster.watch(20))?.problem).toContain(CAUSE);
  expect(cluster.attemptsMs).toHaveLength(1);
  cluster.charts.fails = () => undefined;
  cluster.configure(fields);
  expect((await cluster.watch(1))?.state).toBe("pending");
  expect(await cluster.apply(fields)).toBe("released");
  expect(await cluster.watch(1)).toMatchObject({ state: "released", version: fields.version });
  expect(cluster.chartName()).toBe("r/web");
});

test.each([
  ["succeeds at the last moment", false],
  ["is interrupted", true],
])("the pause is lifted if its attempt %s", async (_, isInterrupted) => {
  const cluster = await startCluster();
  await cluster.restart(BROKEN);
  await cluster.watch(4);
  expect(cluster.chartName()).not.toBe("r/web");
  cluster.charts.fails = () => undefined;
  if (isInterrupted) await cluster.restart(BROKEN);
  expect(await cluster.watch(12)).toMatchObject({ state: "released", ...BROKEN });
  expect(cluster.chartName()).toBe("r/web");
});

test.each([
  ["2.0.0", ROLLED_BACK, true],
  ["2.0.0", "the repository is unreachable", false],
  ["^1.0.0", ROLLED_BACK, false],
])("an upgrade to %s that fails at once with %p is paused: %p", async (version, error, isPaused) => {
  const cluster = await startCluster();
  Object.assign(cluster.charts, { fails: () => error, upgradeMs: () => 0 });
  expect(await cluster.apply({ version })).toContain(error);
  expect((await cluster.watch(5))?.paused === true).toBe(isPaused);
});

test.each([BROKEN, { values: "a: 1\n" }])("an add-on is pending while Helm upgrades it to %j", async (fields) => {
  const cluster = await startCluster();
  await cluster.restart(fields);
  expect((await cluster.watch(1))?.state).toBe("pending");
});

test("an add-on that a running apply has changed is not reported as released", async () => {
  const cluster = await startCluster();
  cluster.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
  cluster.configure({ values: "a: 1\n" });
  expect((await cluster.watch(1))?.state).toBe("pending");
});

test.each([undefined, "^9"])("an add-on with version %p stays as it is when k0s restarts", async (version) => {
  const cluster = await startCluster(2, { version });
  const { spec, status = {} } = cluster.charts.objects.get("web") ?? {};
  expect(spec?.version).toBe(version);
  // The fake resolves no range.
  status["version"] = "9.9.9";
  await cluster.watch(2);
  await cluster.restart({ version });
  expect(await cluster.watch(60)).toEqual({ name: "web", state: "released", namespace: "apps", version: "9.9.9" });
  expect(await cluster.apply({ version: "9.9.9" })).toBe("released");
  expect(cluster.charts.releases).toBe(1);
  expect(await cluster.apply({ version: "10.0.0" })).toBe("released");
  expect(await cluster.watch(10)).toMatchObject({ state: "released", version: "10.0.0" });
});

test("an add-on without a version is not pinned while Helm upgrades it", async () => {
  const cluster = await startCluster(1, { version: undefined });
  await cluster.restart({ version: undefined });
  await cluster.watch(4);
  expect([cluster.charts.pending.size, cluster.charts.objects.get("web")?.spec.version]).toEqual([1, undefined]);
  await cluster.watch(4);
  expect([cluster.charts.releases, cluster.charts.objects.get("web")?.spec.version]).toEqual([2, "9.9.9"]);
});
