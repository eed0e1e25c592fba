import { describe, expect, test } from "bun:test";
import { ADMIN_KUBECONFIG } from "../../k0s/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { memoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { KUBECONFIG } from "../../test/support/fake-nodes-api.ts";
import { addonWatcher } from "./addon-watch.ts";

const UNIT = "k0scontroller.service";
const MINUTE_MS = 60_000;

interface Configured {
  readonly name: string;
  readonly version?: string;
  readonly values?: string;
}

/** A single node with these add-ons; `look` is a minute later. */
async function watched(charts: readonly Configured[]) {
  const k0s = fakeK0s({ slowness: 0 });
  const fake = fakeHost({ programs: { k0s: k0s.program }, units: { [UNIT]: { activeState: "inactive" } } });
  const state = memoryState();
  const watcher = addonWatcher({
    host: fake,
    state,
    isController: () => true,
    memoryPath: "/run/corium/addons.json",
    say: (line) => {
      throw new Error(line);
    },
  });
  const restart = async (next: readonly Configured[]): Promise<void> => {
    const configured = next.map((chart) => ({ namespace: "apps", chartname: `r/${chart.name}`, ...chart }));
    fake.put("/etc/k0s/k0s.yaml", JSON.stringify({ spec: { extensions: { helm: { charts: configured } } } }));
    await fake.systemd.restart(UNIT);
  };
  const look = async () => {
    await fake.clock.sleep(MINUTE_MS);
    await watcher.round();
    return watcher.addons();
  };
  const said = (): readonly string[] => state.events.since(0).map(({ message }) => message);
  await restart(charts);
  return { k0s, fake, state, watcher, restart, look, said };
}

describe("the state of add-ons", () => {
  test("status said healthy while an add-on could not be installed", async () => {
    const one = await watched([{ name: "web", version: "1.0.0" }, { name: "db" }]);
    one.k0s.charts.fails = ({ releaseName }) => (releaseName === "web" ? "no matches for kind" : undefined);
    // A first try may fail, and the next one succeed.
    expect((await one.look())?.filter(({ problem }) => problem !== undefined)).toEqual([]);
    const db = { name: "db", state: "released", namespace: "apps", version: "9.9.9" };
    expect(await one.look()).toEqual([db, { name: "web", state: "failing", problem: "no matches for kind" }] as never);
    await one.look();
    expect(one.said()).toEqual(["add-on web: no matches for kind"]);
    one.k0s.charts.fails = () => undefined;
    await one.fake.clock.sleep(20 * MINUTE_MS);
    expect((await one.look())?.map(({ state }) => state)).toEqual(["released", "released"]);
    expect(one.said()).toContain("add-on web is well again");
  });

  test("a version that k0s reads as a number stopped every add-on in silence", async () => {
    const one = await watched([{ name: "web", version: "1.10" }, { name: "db" }]);
    await one.look();
    const [db, web] = (await one.look()) ?? [];
    expect([db?.state, web?.state]).toEqual(["pending", "refused"]);
    expect(web?.problem).toContain("no add-on of the cluster is installed, upgraded or removed");
  });

  test("one that k0s does nothing for is told after a while, whatever hinders it", async () => {
    const one = await watched([{ name: "web", version: "1.0.0" }]);
    one.fake.programs.set("k0s", ({ argv }) => (argv.includes("get") ? JSON.stringify({ items: [] }) : ""));
    expect((await one.look())?.[0]).toEqual({ name: "web", state: "pending" });
    for (let minute = 0; minute < 17; minute += 1) await one.look();
    expect(one.watcher.addons()?.[0]?.problem).toContain("k0s has done nothing for it");
  });

  test("what an apply has just corrected was still called failing a minute later", async () => {
    const one = await watched([{ name: "web", version: "1.0.0" }]);
    one.k0s.charts.fails = () => "no matches for kind";
    await one.look();
    expect((await one.look())?.[0]?.problem).toBe("no matches for kind");
    one.watcher.wake();
    expect(one.watcher.addons()?.[0]?.problem).toBeUndefined();
  });

  test("a daemon that was restarted tells nothing twice, and stops when it is told to", async () => {
    const one = await watched([{ name: "web", version: "1.0.0" }]);
    one.k0s.charts.fails = () => "no matches for kind";
    await one.look();
    await one.look();
    const again = addonWatcher({
      host: one.fake,
      state: one.state,
      isController: () => true,
      memoryPath: "/run/corium/addons.json",
      say: () => undefined,
    });
    const over = new AbortController();
    const watching = again.watch(over.signal);
    while (again.addons()?.[0]?.problem === undefined) await one.fake.clock.sleep(1);
    over.abort();
    await watching;
    expect(one.said()).toEqual(["add-on web: no matches for kind"]);
  });

  test("while an operation runs it is the one that looks after them", async () => {
    const one = await watched([{ name: "web" }]);
    one.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    expect(await one.look()).toBeUndefined();
  });

  test("charts are listed over HTTPS, and with kubectl only if that fails", async () => {
    const one = await watched([{ name: "web", version: "1.0.0" }]);
    await one.look();
    const runs = (): number => one.fake.calls.filter((call) => call.includes("kubectl")).length;
    const [reports, runsBefore] = [await one.look(), runs()];
    const body = Buffer.from(JSON.stringify({ items: one.k0s.charts.list() }));
    one.fake.put(ADMIN_KUBECONFIG, KUBECONFIG);
    one.fake.setHttp(async ({ url }) => ok({ status: 200, url, body }));
    expect([await one.look(), runs()]).toEqual([reports, runsBefore]);
    one.fake.setHttp(async ({ url }) => ok({ status: 503, url, body }));
    expect([await one.look(), runs()]).toEqual([reports, runsBefore + 1]);
  });

  test("a node without add-ons starts no program for them, but once", async () => {
    const one = await watched([]);
    await one.look();
    await one.look();
    expect(one.fake.calls.filter((call) => call.includes("kubectl"))).toHaveLength(1);
  });
});

describe("what k0s never gets out of by itself", () => {
  test("an add-on that never was installed stayed for ever after it was deleted", async () => {
    const one = await watched([{ name: "web", version: "1.0.0" }]);
    one.k0s.charts.fails = () => "no matches for kind";
    await one.look();
    one.k0s.charts.remove("web", one.fake.clock.nowMs());
    await one.look();
    expect(one.k0s.charts.objects.size).toBe(0);
    expect(one.said()).toEqual([expect.stringContaining("add-on web never was installed")]);
  });

  test("an upgrade that a power cut ended was in progress for ever", async () => {
    const one = await watched([{ name: "web", version: "1.0.0" }]);
    await one.look();
    one.k0s.charts.pending.set("apps web 2", one.fake.clock.nowMs());
    await one.fake.clock.sleep(10_000);
    await one.restart([{ name: "web", version: "1.1.0" }]);
    await one.look();
    expect(one.said()).toEqual(["an upgrade of add-on web was cut off, and is begun anew"]);
    expect((await one.look())?.[0]).toMatchObject({ state: "released", version: "1.1.0" });
  });
});
