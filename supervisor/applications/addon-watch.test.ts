import { CHECK_KINDS } from "../../api/checks/table.ts";
import { describe, expect, spyOn, test } from "bun:test";
import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { FAKE_KUBECONFIG } from "../../test/support/fake-nodes-api.ts";
import { fakeHelmRecords, REPOSITORY_ERROR } from "../../test/support/helm-records.ts";
import { createAddonWatcher } from "./addon-watch.ts";
import { fakeServiceWithoutAddress } from "../../test/support/waiting-release.ts";

const UNIT = "k0scontroller.service";
const MINUTE_MS = 60_000;

interface ChartConfig {
  readonly name: string;
  readonly version?: string;
  readonly values?: string;
  readonly timeout?: string;
  readonly chartname?: string;
}

/** Creates a single node with these add-ons. `look` advances the clock by a minute and runs one round of the watch. */
async function createWatchedNode(charts: readonly ChartConfig[]) {
  const k0s = fakeK0s({ slowness: 0 });
  const fake = fakeHost({ programs: { k0s: k0s.program }, units: { [UNIT]: { activeState: "inactive" } } });
  const state = createInMemoryState();
  const watcher = createAddonWatcher({
    host: fake,
    state,
    isController: () => true,
    memoryPath: "/run/corium/addons.json",
    emit: (line) => {
      throw new Error(line);
    },
  });
  const restart = async (next: readonly ChartConfig[]): Promise<void> => {
    const configured = next.map((chart) => ({ namespace: "apps", chartname: `r/${chart.name}`, ...chart }));
    fake.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts: configured } } } }));
    await fake.systemd.restart(UNIT);
  };
  const poll = async () => {
    await fake.clock.sleep(MINUTE_MS);
    await watcher.round();
    return watcher.addons();
  };
  const said = (): readonly string[] => state.events.since(0).map(({ message }) => message);
  await restart(charts);
  return { k0s, fake, state, watcher, restart, poll, said };
}

describe("the state of add-ons", () => {
  test("reports an add-on that fails to install, and its recovery", async () => {
    const node = await createWatchedNode([
      { name: "web", version: "1.0.0" },
      { name: "db", version: "9.9.9" },
    ]);
    node.k0s.charts.fails = ({ releaseName }) => (releaseName === "web" ? "no matches for kind" : undefined);
    // The first failure is not reported, because the next attempt may succeed.
    expect((await node.poll())?.filter(({ problem }) => problem !== undefined)).toEqual([]);
    const db = { name: "db", state: "released", namespace: "apps", version: "9.9.9" };
    expect(await node.poll()).toEqual([db, { name: "web", state: "failing", problem: "no matches for kind" }] as never);
    await node.poll();
    expect(node.said()).toEqual([`add-on web: no matches for kind; ${CHECK_KINDS["addon-failing"].fix}`]);
    node.k0s.charts.fails = () => undefined;
    await node.fake.clock.sleep(20 * MINUTE_MS);
    expect((await node.poll())?.map(({ state }) => state)).toEqual(["released", "released"]);
    expect(node.said()).toContain("add-on web is healthy again");
  });

  test("reports a version that k0s parses as a number, which blocks every add-on", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.10" }, { name: "db" }]);
    await node.poll();
    const [db, web] = (await node.poll()) ?? [];
    expect([db?.state, web?.state]).toEqual(["pending", "refused"]);
    expect(web?.problem).toContain("no add-on in the cluster can be installed, upgraded or removed");
  });

  test("reads only new journal lines, until one of them is a rejection", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    const journalTail = spyOn(node.fake.systemd, "journalTail");
    const pollAndGetSinceMs = () => node.poll().then(() => journalTail.mock.lastCall?.[2]);
    expect(await pollAndGetSinceMs()).toBeUndefined();
    const firstMs = node.fake.clock.nowMs();
    expect(await pollAndGetSinceMs()).toBe(firstMs - 5_000);
    await node.restart([{ name: "web", version: "1.10" }]);
    expect(await pollAndGetSinceMs()).toBeNumber();
    expect(node.watcher.addons()?.[0]?.state).toBe("refused");
    expect(await pollAndGetSinceMs()).toBeUndefined();
    expect(node.watcher.addons()?.[0]?.state).toBe("refused");
  });

  test("reports an add-on that stays pending for too long", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    node.k0s.on("kubectl get", JSON.stringify({ items: [] }));
    expect((await node.poll())?.[0]).toEqual({ name: "web", state: "pending", installing: true });
    for (let minute = 0; minute < 17; minute += 1) await node.poll();
    expect(node.watcher.addons()?.[0]?.installing).toBeUndefined();
    expect(node.watcher.addons()?.[0]?.problem).toContain("pending for 15 minutes with no progress from k0s");
  });

  test("tells an add-on that Helm is installing from one whose Chart was deleted", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    const chart = { metadata: { name: "k0s-addon-chart-web" }, spec: { releaseName: "web", namespace: "apps" } };
    node.k0s.on("kubectl get", JSON.stringify({ items: [chart] }));
    expect(await node.poll()).toEqual([{ name: "web", state: "pending", installing: true }]);
    node.k0s.on("kubectl get", JSON.stringify({ items: [] }));
    expect(await node.poll()).toEqual([{ name: "web", state: "pending" }]);
  });

  test("an unreachable repository is only a note, until a change needs it", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    await node.poll();
    fakeHelmRecords(node.fake, [{ status: "deployed", version: "1.0.0" }]);
    const release = { releaseName: "web", namespace: "apps", version: "1.0.0" };
    const failWith = (values: string): void => {
      const status = { ...release, revision: 1, error: REPOSITORY_ERROR };
      const chart = { metadata: { name: "k0s-addon-chart-web" }, spec: { ...release, values }, status };
      node.k0s.on("kubectl get", JSON.stringify({ items: [chart] }));
    };
    failWith("");
    await node.poll();
    const note = expect.stringContaining("connection refused");
    expect(await node.poll()).toEqual([{ name: "web", state: "released", namespace: "apps", version: "1.0.0", note }]);
    expect(node.said()).toEqual([]);
    await node.restart([{ name: "web", version: "1.0.0", values: "replicas: 2" }]);
    failWith("replicas: 2");
    await node.poll();
    expect((await node.poll())?.[0]).toMatchObject({ state: "failing", problem: note });
  });

  test("says what an add-on waits for, and reports no problem before its own timeout", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0", timeout: "30m" }]);
    node.k0s.on("kubectl get", JSON.stringify({ items: [] }));
    fakeServiceWithoutAddress(node.fake);
    for (let minute = 0; minute < 30; minute += 1) await node.poll();
    const waitingFor = [expect.stringContaining("Service apps/web has no address")];
    expect(node.watcher.addons()).toEqual([{ name: "web", state: "pending", waitingFor }]);
    for (let minute = 0; minute < 8; minute += 1) await node.poll();
    expect(node.said()).toEqual([expect.stringMatching(/has no address.*pending for 35 minutes/)]);
  });

  test("reports a chart file that this controller lacks", async () => {
    const chartname = `/etc/corium/secrets/chart-${"a".repeat(32)}.tgz`;
    const node = await createWatchedNode([{ name: "web", version: "1.0.0", chartname }]);
    await node.poll();
    expect((await node.poll())?.[0]?.problem).toContain("its chart file is not on this node");
    node.fake.put(chartname, "chart");
    expect((await node.poll())?.[0]?.problem).toBeUndefined();
  });

  test("clears a reported problem when woken after an apply", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    node.k0s.charts.fails = () => "no matches for kind";
    await node.poll();
    expect((await node.poll())?.[0]?.problem).toBe("no matches for kind");
    node.watcher.wake();
    expect(node.watcher.addons()?.[0]?.problem).toBeUndefined();
  });

  test("does not repeat events after a daemon restart, and stops on abort", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    node.k0s.charts.fails = () => "no matches for kind";
    await node.poll();
    await node.poll();
    const again = createAddonWatcher({
      host: node.fake,
      state: node.state,
      isController: () => true,
      memoryPath: "/run/corium/addons.json",
      emit: () => undefined,
    });
    const stop = new AbortController();
    const watching = again.watch(stop.signal);
    while (again.addons()?.[0]?.problem === undefined) await node.fake.clock.sleep(1);
    stop.abort();
    await watching;
    expect(node.said()).toEqual([`add-on web: no matches for kind; ${CHECK_KINDS["addon-failing"].fix}`]);
  });

  test("skips its checks while an operation runs", async () => {
    const node = await createWatchedNode([{ name: "web" }]);
    node.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    expect(await node.poll()).toBeUndefined();
  });

  test("charts are listed over HTTPS, and with kubectl only if that fails", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    await node.poll();
    const runs = (): number => node.fake.calls.filter((call) => call.includes("kubectl")).length;
    const [reports, runsBefore] = [await node.poll(), runs()];
    const body = Buffer.from(JSON.stringify({ items: node.k0s.charts.list() }));
    node.fake.put(ADMIN_KUBECONFIG_PATH, FAKE_KUBECONFIG);
    node.fake.setHttp(async ({ url }) => ok({ status: 200, url, body }));
    expect([await node.poll(), runs()]).toEqual([reports, runsBefore]);
    node.fake.setHttp(async ({ url }) => ok({ status: 503, url, body }));
    expect([await node.poll(), runs()]).toEqual([reports, runsBefore + 1]);
  });

  test("runs kubectl only once on a node without add-ons", async () => {
    const node = await createWatchedNode([]);
    await node.poll();
    await node.poll();
    expect(node.fake.calls.filter((call) => call.includes("kubectl"))).toHaveLength(1);
  });
});

describe("states that k0s cannot recover from by itself", () => {
  test("finishes removing a deleted add-on that was never installed", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    node.k0s.charts.fails = () => "no matches for kind";
    await node.poll();
    node.k0s.charts.remove("web", node.fake.clock.nowMs());
    await node.poll();
    expect(node.k0s.charts.objects.size).toBe(0);
    expect(node.said()).toEqual([
      expect.stringContaining("add-on web, which was stuck in k0s because the add-on was never installed"),
    ]);
  });

  test("restarts an upgrade that a power loss interrupted", async () => {
    const node = await createWatchedNode([{ name: "web", version: "1.0.0" }]);
    await node.poll();
    node.k0s.charts.pending.set("apps web 2", node.fake.clock.nowMs());
    await node.fake.clock.sleep(10_000);
    await node.restart([{ name: "web", version: "1.1.0" }]);
    await node.poll();
    expect(node.said()).toEqual(["the upgrade of add-on web was interrupted and is being retried"]);
    expect((await node.poll())?.[0]).toMatchObject({ state: "released", version: "1.1.0" });
  });
});
