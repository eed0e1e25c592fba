import { describe, expect, test } from "bun:test";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { fakeHelmRecords, REPOSITORY_ERROR } from "../../test/support/helm-records.ts";
import { restartK0sAndWait } from "../service/control.ts";
import { readChartStates, waitForCharts, waitForHelmIdle } from "./query.ts";
import { clearAbandonedHelmOperation, unblockChartDeletion } from "./repair.ts";
import { fakeServiceWithoutAddress } from "../../test/support/waiting-release.ts";

const UNIT = "k0scontroller.service";
const MINUTE_MS = 60_000;

interface ConfiguredChart {
  readonly name: string;
  readonly version?: string;
  readonly values?: string;
  readonly timeout?: string;
}

/** Starts a controller with these add-ons. Its `apply` configures other add-ons, restarts k0s and waits for Helm. */
async function startController(charts: readonly ConfiguredChart[] = [], members: readonly string[] = ["n1"]) {
  const k0s = fakeK0s({ slowness: 0 });
  k0s.controlPlane = { members, leader: "n1" };
  const fake = fakeHost({ programs: { k0s: k0s.program }, units: { [UNIT]: { activeState: "inactive" } } });
  const messages: string[] = [];
  const context = { host: fake, report: (message: string) => void messages.push(message) };
  const configure = (next: readonly ConfiguredChart[]): void => {
    const configured = next.map((chart) => ({ namespace: "apps", chartname: `r/${chart.name}`, ...chart }));
    fake.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts: configured } } } }));
  };
  const restart = async (next: readonly ConfiguredChart[]): Promise<void> => {
    configure(next);
    await restartK0sAndWait(context, { unit: "k0scontroller" });
  };
  const look = async () => {
    const found = await readChartStates(fake);
    if (!found.ok) throw new Error(found.error.message);
    return found.value;
  };
  const state = async (name: string) => {
    const found = (await look()).get(name);
    if (found === undefined) throw new Error(`${name} is not there`);
    return found;
  };
  /** Applies the charts and returns the result with the elapsed time. */
  const apply = async (next: readonly ConfiguredChart[]): Promise<{ done: Result<void, AppError>; tookMs: number }> => {
    const before = await look();
    const startMs = fake.clock.monotonicMs();
    await restart(next);
    const done = await waitForCharts(context, { names: next.map(({ name }) => name), before });
    return { done, tookMs: fake.clock.monotonicMs() - startMs };
  };
  await restart(charts);
  await look();
  return { k0s, fake, context, messages, configure, restart, look, state, apply };
}

describe("waiting for Helm after an apply", () => {
  test("going back to the deployed version succeeds without the repository", async () => {
    const node = await startController([{ name: "web", version: "1.0.0" }]);
    fakeHelmRecords(node.fake, [{ status: "deployed", version: "1.0.0" }]);
    node.k0s.charts.fails = () => REPOSITORY_ERROR;
    expect((await node.apply([{ name: "web", version: "2.0.0" }])).done.ok).toBe(false);
    expect((await node.apply([{ name: "web", version: "1.0.0" }])).done.ok).toBe(true);
  });

  test("finishes quickly after correcting an add-on that could not be installed", async () => {
    const node = await startController();
    node.k0s.charts.fails = ({ version }) => (version === "0.1.0" ? "no matches for kind" : undefined);
    const failed = await node.apply([{ name: "web", version: "0.1.0" }]);
    expect(!failed.done.ok && failed.done.error.message).toBe("chart web failed: no matches for kind");
    const corrected = await node.apply([{ name: "web", version: "0.2.0" }]);
    expect(corrected.done.ok).toBe(true);
    expect(corrected.tookMs).toBeLessThan(MINUTE_MS);
  });

  test("waits for the add-on's own timeout, and then names the cause although Helm has deleted the object", async () => {
    const node = await startController();
    node.k0s.charts.fails = () => "context deadline exceeded";
    await node.restart([{ name: "web", version: "1.0.0", timeout: "20m" }]);
    const untilMs = node.fake.clock.monotonicMs() + 20 * MINUTE_MS;
    fakeServiceWithoutAddress(node.fake, () => node.fake.clock.monotonicMs() < untilMs);
    const done = await waitForCharts(node.context, { names: ["web"], before: new Map() });
    expect(!done.ok && done.error.message).toStartWith("chart web failed: Service apps/web has no address");
    expect(node.messages).toContainEqual(expect.stringContaining("web is pending: Service apps/web"));
    expect(node.fake.clock.monotonicMs()).toBeGreaterThan(untilMs);
  });

  test("finishes quickly after pinning the version that already runs", async () => {
    const node = await startController([{ name: "web" }]);
    const pinned = await node.apply([{ name: "web", version: "9.9.9" }]);
    expect(pinned.done.ok).toBe(true);
    expect(pinned.tookMs).toBeLessThan(MINUTE_MS);
    expect(node.k0s.charts.releases).toBe(1);
  });

  test("finishes quickly after reverting a failed upgrade to the running version", async () => {
    const node = await startController([{ name: "web", version: "1.0.0" }]);
    node.k0s.charts.fails = ({ version }) => (version === "2.0.0" ? "not ready in time" : undefined);
    expect((await node.apply([{ name: "web", version: "2.0.0" }])).done.ok).toBe(false);
    const back = await node.apply([{ name: "web", version: "1.0.0" }]);
    expect([back.done.ok, back.tookMs < MINUTE_MS]).toEqual([true, true]);
    expect(await node.state("web")).toMatchObject({ error: "", released: { version: "1.0.0" } });
  });

  test("tolerates a first attempt that fails because the repository is briefly unreachable", async () => {
    const node = await startController([{ name: "web", version: "1.0.0", values: "a: 1\n" }]);
    let tries = 0;
    node.k0s.charts.fails = () => ((tries += 1) === 1 ? "the repository is out of reach" : undefined);
    const applied = await node.apply([{ name: "web", version: "1.0.0", values: "a: 2\n" }]);
    expect([applied.done.ok, node.k0s.charts.releases]).toEqual([true, 2]);
  });

  test("does not report changed values as released while Helm is still working", async () => {
    const node = await startController([{ name: "web", version: "1.0.0", values: "a: 1\n" }]);
    const before = await node.look();
    node.configure([{ name: "web", version: "1.0.0", values: "a: 2\n" }]);
    // k0s has updated the Chart's spec, but Helm has not released it yet.
    const chart = node.k0s.charts.objects.get("web");
    if (chart === undefined) throw new Error("no chart");
    chart.spec = { ...chart.spec, values: "\na: 2\n\n" };
    node.k0s.on("kubectl", "");
    node.k0s.on("kubectl get", JSON.stringify({ items: node.k0s.charts.list() }));
    const waited = await waitForCharts(node.context, { names: ["web"], before });
    expect(!waited.ok && waited.error.message).toContain("web is pending");
  });

  test("reports a version that k0s reads as a number, which blocks all add-ons", async () => {
    const node = await startController([{ name: "good", version: "1.0.0" }]);
    const refused = await node.apply([
      { name: "good", version: "1.1.0" },
      { name: "bad", version: "1.10" },
    ]);
    expect(!refused.done.ok && refused.done.error.message).toContain(
      "k0s rejected add-on bad (.spec.version: expected",
    );
    expect(!refused.done.ok && refused.done.error.message).toContain("no add-on in the cluster can be");
    expect(refused.tookMs).toBeLessThan(MINUTE_MS);
    const corrected = await node.apply([
      { name: "good", version: "1.1.0" },
      { name: "bad", version: '"1.10"' },
    ]);
    expect(corrected.done.ok).toBe(true);
  });
});

describe("an interrupted Helm upgrade", () => {
  const controllerWithPendingUpgrade = async (members?: readonly string[]) => {
    const node = await startController([{ name: "web", version: "1.0.0" }], members);
    node.k0s.charts.pending.set("apps web 2", node.fake.clock.nowMs());
    await node.fake.clock.sleep(5_000);
    return node;
  };

  test("is cleared so that a later upgrade succeeds", async () => {
    const node = await controllerWithPendingUpgrade();
    const applied = await node.apply([{ name: "web", version: "1.1.0" }]);
    expect([applied.done.ok, applied.tookMs < MINUTE_MS]).toEqual([true, true]);
    expect(node.k0s.charts.pending.size).toBe(0);
  });

  test("is left alone until Helm's timeout if another controller may be running it", async () => {
    const node = await controllerWithPendingUpgrade(["n1", "n2"]);
    await node.restart([{ name: "web", version: "1.1.0" }]);
    const state = await node.state("web");
    expect(state.error).toContain("another operation");
    expect(await clearAbandonedHelmOperation(node.fake, "web", state)).toEqual({ ok: true, value: false });
    expect(node.k0s.charts.pending.size).toBe(1);
    await node.fake.clock.sleep(12 * MINUTE_MS);
    expect(await clearAbandonedHelmOperation(node.fake, "web", state)).toEqual({ ok: true, value: true });
    expect(await node.state("web")).toMatchObject({ error: "", released: { version: "1.1.0" } });
  });

  test("is left alone if it started after this k0s did", async () => {
    const node = await startController([{ name: "web", version: "1.0.0" }]);
    await node.restart([{ name: "web", version: "1.1.0" }]);
    await node.fake.clock.sleep(5_000);
    node.k0s.charts.pending.set("apps web 2", node.fake.clock.nowMs());
    const state = {
      ...(await node.state("web")),
      error: "another operation (install/upgrade/rollback) is in progress",
    };
    expect(await clearAbandonedHelmOperation(node.fake, "web", state)).toEqual({ ok: true, value: false });
    expect(node.k0s.charts.pending.size).toBe(1);
  });

  test("is avoided by waiting up to two minutes for Helm before a restart", async () => {
    const node = await controllerWithPendingUpgrade();
    const startMs = node.fake.clock.monotonicMs();
    node.messages.length = 0;
    await waitForHelmIdle(node.context);
    expect(node.messages[0]).toContain("waiting for helm to finish before k0s restarts");
    expect(node.messages.at(-1)).toBe("helm is still upgrading web; restarting k0s anyway");
    expect(node.fake.clock.monotonicMs() - startMs).toBeLessThan(3 * MINUTE_MS);
    node.k0s.charts.pending.clear();
    node.messages.length = 0;
    await waitForHelmIdle(node.context);
    expect(node.messages).toEqual([]);
  });
});

test("waits for a deleted add-on to be uninstalled, so that it can be installed again", async () => {
  const node = await startController();
  node.k0s.charts.fails = ({ version }) => (version === "0.1.0" ? "no matches for kind" : undefined);
  await node.apply([{ name: "web", version: "0.1.0" }]);
  node.k0s.charts.remove("web", node.fake.clock.nowMs());
  await waitForHelmIdle(node.context);
  expect((await node.look()).has("web")).toBe(false);
  expect((await node.apply([{ name: "web", version: "0.2.0" }])).done.ok).toBe(true);
});

test("can delete an add-on that was never installed", async () => {
  const node = await startController();
  node.k0s.charts.fails = () => "no matches for kind";
  await node.apply([{ name: "web", version: "0.1.0" }]);
  node.k0s.charts.remove("web", node.fake.clock.nowMs());
  await node.fake.clock.sleep(60 * MINUTE_MS);
  const state = await node.state("web");
  expect((await unblockChartDeletion(node.fake, "web", state)).ok).toBe(true);
  expect((await node.look()).has("web")).toBe(false);
});
