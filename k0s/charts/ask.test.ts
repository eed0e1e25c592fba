import { describe, expect, test } from "bun:test";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { restartAndWait } from "../service/control.ts";
import { readCharts, waitForCharts, waitForHelm } from "./ask.ts";
import { freeHeldUp, letGo } from "./mend.ts";

const UNIT = "k0scontroller.service";
const MINUTE_MS = 60_000;

interface Configured {
  readonly name: string;
  readonly version?: string;
  readonly values?: string;
}

/** A controller whose k0s has these add-ons; `apply` gives it others, restarts it and waits for helm. */
async function controller(charts: readonly Configured[] = [], members: readonly string[] = ["n1"]) {
  const k0s = fakeK0s({ slowness: 0 });
  k0s.controlPlane = { members, leader: "n1" };
  const fake = fakeHost({ programs: { k0s: k0s.program }, units: { [UNIT]: { activeState: "inactive" } } });
  const messages: string[] = [];
  const context = { host: fake, report: (message: string) => void messages.push(message) };
  const configure = (next: readonly Configured[]): void => {
    const configured = next.map((chart) => ({ namespace: "apps", chartname: `r/${chart.name}`, ...chart }));
    fake.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts: configured } } } }));
  };
  const restart = async (next: readonly Configured[]): Promise<void> => {
    configure(next);
    await restartAndWait(context, { unit: "k0scontroller" });
  };
  const look = async () => {
    const found = await readCharts(fake);
    if (!found.ok) throw new Error(found.error.message);
    return found.value;
  };
  const state = async (name: string) => {
    const found = (await look()).get(name);
    if (found === undefined) throw new Error(`${name} is not there`);
    return found;
  };
  /** With how long it took. */
  const apply = async (next: readonly Configured[]): Promise<{ done: Result<void, AppError>; tookMs: number }> => {
    const before = await look();
    const beganMs = fake.clock.monotonicMs();
    await restart(next);
    const done = await waitForCharts(context, { names: next.map(({ name }) => name), before });
    return { done, tookMs: fake.clock.monotonicMs() - beganMs };
  };
  await restart(charts);
  await look();
  return { k0s, fake, context, messages, configure, restart, look, state, apply };
}

describe("an apply is over when helm is through", () => {
  test("one that corrected an add-on which could not be installed waited twelve minutes, and failed", async () => {
    const one = await controller();
    one.k0s.charts.fails = ({ version }) => (version === "0.1.0" ? "no matches for kind" : undefined);
    const failed = await one.apply([{ name: "web", version: "0.1.0" }]);
    expect(!failed.done.ok && failed.done.error.message).toBe("chart web fails: no matches for kind");
    const corrected = await one.apply([{ name: "web", version: "0.2.0" }]);
    expect(corrected.done.ok).toBe(true);
    expect(corrected.tookMs).toBeLessThan(MINUTE_MS);
  });

  test("one that pinned the version which runs waited twelve minutes, and failed", async () => {
    const one = await controller([{ name: "web" }]);
    const pinned = await one.apply([{ name: "web", version: "9.9.9" }]);
    expect(pinned.done.ok).toBe(true);
    expect(pinned.tookMs).toBeLessThan(MINUTE_MS);
    expect(one.k0s.charts.releases).toBe(1);
  });

  test("one that went back from a failed upgrade to the version which runs waited twelve minutes, and failed", async () => {
    const one = await controller([{ name: "web", version: "1.0.0" }]);
    one.k0s.charts.fails = ({ version }) => (version === "2.0.0" ? "not ready in time" : undefined);
    expect((await one.apply([{ name: "web", version: "2.0.0" }])).done.ok).toBe(false);
    const back = await one.apply([{ name: "web", version: "1.0.0" }]);
    expect([back.done.ok, back.tookMs < MINUTE_MS]).toEqual([true, true]);
    expect(await one.state("web")).toMatchObject({ error: "", released: { version: "1.0.0" } });
  });

  test("a first try may fail: the repository was out of reach for a moment", async () => {
    const one = await controller([{ name: "web", version: "1.0.0", values: "a: 1\n" }]);
    let tries = 0;
    one.k0s.charts.fails = () => ((tries += 1) === 1 ? "the repository is out of reach" : undefined);
    const applied = await one.apply([{ name: "web", version: "1.0.0", values: "a: 2\n" }]);
    expect([applied.done.ok, one.k0s.charts.releases]).toEqual([true, 2]);
  });

  test("changed values are not taken for released while helm is still at it", async () => {
    const one = await controller([{ name: "web", version: "1.0.0", values: "a: 1\n" }]);
    const before = await one.look();
    one.configure([{ name: "web", version: "1.0.0", values: "a: 2\n" }]);
    // What k0s has taken over, and helm has not made yet.
    const chart = one.k0s.charts.objects.get("web");
    if (chart === undefined) throw new Error("no chart");
    chart.spec = { ...chart.spec, values: "\na: 2\n\n" };
    one.fake.programs.set("k0s", ({ argv }) =>
      argv.includes("get") ? JSON.stringify({ items: one.k0s.charts.list() }) : "",
    );
    const waited = await waitForCharts(one.context, { names: ["web"], before });
    expect(!waited.ok && waited.error.message).toContain("web is pending");
  });

  test("a version that k0s reads as a number stopped all add-ons of the cluster, and nobody said so", async () => {
    const one = await controller([{ name: "good", version: "1.0.0" }]);
    const refused = await one.apply([
      { name: "good", version: "1.1.0" },
      { name: "bad", version: "1.10" },
    ]);
    expect(!refused.done.ok && refused.done.error.message).toContain("k0s refuses add-on bad (.spec.version: expected");
    expect(!refused.done.ok && refused.done.error.message).toContain("no add-on of the cluster is");
    expect(refused.tookMs).toBeLessThan(MINUTE_MS);
    const corrected = await one.apply([
      { name: "good", version: "1.1.0" },
      { name: "bad", version: '"1.10"' },
    ]);
    expect(corrected.done.ok).toBe(true);
  });
});

describe("an upgrade that was cut off", () => {
  const heldUp = async (members?: readonly string[]) => {
    const one = await controller([{ name: "web", version: "1.0.0" }], members);
    one.k0s.charts.pending.set("apps web 2", one.fake.clock.nowMs());
    await one.fake.clock.sleep(5_000);
    return one;
  };

  test("held up every later one for ever", async () => {
    const one = await heldUp();
    const applied = await one.apply([{ name: "web", version: "1.1.0" }]);
    expect([applied.done.ok, applied.tookMs < MINUTE_MS]).toEqual([true, true]);
    expect(one.k0s.charts.pending.size).toBe(0);
  });

  test("is left alone while somebody may still be at it: another controller, for as long as helm waits", async () => {
    const one = await heldUp(["n1", "n2"]);
    await one.restart([{ name: "web", version: "1.1.0" }]);
    const state = await one.state("web");
    expect(state.error).toContain("another operation");
    expect(await freeHeldUp(one.fake, "web", state)).toEqual({ ok: true, value: false });
    expect(one.k0s.charts.pending.size).toBe(1);
    await one.fake.clock.sleep(12 * MINUTE_MS);
    expect(await freeHeldUp(one.fake, "web", state)).toEqual({ ok: true, value: true });
    expect(await one.state("web")).toMatchObject({ error: "", released: { version: "1.1.0" } });
  });

  test("one that this k0s itself has begun is left alone", async () => {
    const one = await controller([{ name: "web", version: "1.0.0" }]);
    await one.restart([{ name: "web", version: "1.1.0" }]);
    await one.fake.clock.sleep(5_000);
    one.k0s.charts.pending.set("apps web 2", one.fake.clock.nowMs());
    const state = { ...(await one.state("web")), error: "another operation (install/upgrade/rollback) is in progress" };
    expect(await freeHeldUp(one.fake, "web", state)).toEqual({ ok: true, value: false });
    expect(one.k0s.charts.pending.size).toBe(1);
  });

  test("is avoided: before a restart helm may finish, for two minutes, and that is said", async () => {
    const one = await heldUp();
    const beganMs = one.fake.clock.monotonicMs();
    one.messages.length = 0;
    await waitForHelm(one.context);
    expect(one.messages[0]).toContain("waiting for helm before k0s restarts");
    expect(one.messages.at(-1)).toBe("helm still upgrades web; k0s restarts all the same");
    expect(one.fake.clock.monotonicMs() - beganMs).toBeLessThan(3 * MINUTE_MS);
    one.k0s.charts.pending.clear();
    one.messages.length = 0;
    await waitForHelm(one.context);
    expect(one.messages).toEqual([]);
  });
});

test("an add-on that was deleted and is applied again was still leaving when k0s started, and never came", async () => {
  const one = await controller();
  one.k0s.charts.fails = ({ version }) => (version === "0.1.0" ? "no matches for kind" : undefined);
  await one.apply([{ name: "web", version: "0.1.0" }]);
  one.k0s.charts.remove("web", one.fake.clock.nowMs());
  await waitForHelm(one.context);
  expect((await one.look()).has("web")).toBe(false);
  expect((await one.apply([{ name: "web", version: "0.2.0" }])).done.ok).toBe(true);
});

test("an add-on that never was installed could not be taken out again", async () => {
  const one = await controller();
  one.k0s.charts.fails = () => "no matches for kind";
  await one.apply([{ name: "web", version: "0.1.0" }]);
  one.k0s.charts.remove("web", one.fake.clock.nowMs());
  await one.fake.clock.sleep(60 * MINUTE_MS);
  const state = await one.state("web");
  expect((await letGo(one.fake, "web", state)).ok).toBe(true);
  expect((await one.look()).has("web")).toBe(false);
});
