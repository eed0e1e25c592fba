import { asChecksWithFixes } from "../../test/support/health-checks.ts";
import { expect, test } from "bun:test";
import { parseManifestObjects } from "../../k0s/objects/batch.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { fakeStacks } from "../../test/support/fake-k0s/stacks.ts";
import { type Timeline, withTimeline } from "../../test/support/timeline.ts";
import { createManifestStackReconciler } from "./manifest-watch.ts";

const STACK_DIRECTORY = "/var/lib/k0s/manifests/site";
const WIDGET = "widgets.example.org/v1 Widget";
const POOL = "{apiVersion: widgets.example.org/v1, kind: Widget, metadata: {name: w, namespace: shop}}\n";
const MAP = "{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: shop}}\n";
const running = { activeState: "active", subState: "running", loadState: "loaded", mainPid: 7 };

function controller(text: string) {
  const stacks = fakeStacks();
  const host = fakeHost({
    programs: { k0s: fakeK0s({ isAlwaysUp: true, stacks }).program, journalctl: stacks.journalctl },
    units: { "k0scontroller.service": running },
  });
  if (text !== "") host.put(`${STACK_DIRECTORY}/a.yaml`, text);
  return { stacks, host };
}

async function runWatch(
  { host }: ReturnType<typeof controller>,
  plan: Timeline,
  state = createInMemoryState(),
  names: readonly string[] = ["site"],
) {
  const ending = new AbortController();
  const emit = (line: string): void => {
    throw new Error(line);
  };
  const timed = withTimeline(host, [...plan, [plan.at(-1)?.[0] ?? 0, () => ending.abort()]]);
  const watcher = createManifestStackReconciler({
    host: timed,
    state,
    stateDir: "/var/lib/corium",
    stacks: () => names,
    isController: () => true,
    memoryPath: "/run/corium/manifests.json",
    emit,
  });
  await watcher.watch(ending.signal);
  return { watcher, told: state.events.last().map(({ severity, message }) => `${severity}: ${message}`) };
}

const MINUTE = 60;

test("makes k0s retry a manifest once its missing kind exists", async () => {
  const node = controller(POOL);
  node.stacks.unknownKinds.add(WIDGET);
  const { watcher, told } = await runWatch(node, [[20 * MINUTE, () => undefined]]);
  expect(told).toEqual([
    expect.stringContaining("error: k0s failed to apply objects in manifest stack site: Widget/shop/w"),
  ]);
  expect(asChecksWithFixes(watcher.healthProblems())).toEqual([
    { name: "manifests site", message: told[0]?.replace("error: ", "") ?? "" },
  ]);
  // There is no further attempt while nothing changes.
  expect(node.stacks.tries()).toBe(10);

  node.stacks.unknownKinds.clear();
  // The second run simulates a restarted daemon.
  const later = await runWatch(node, [[3 * MINUTE, () => undefined]]);
  expect([...node.stacks.there.keys()]).toEqual(["Widget/shop/w"]);
  expect(later.told).toEqual([expect.stringContaining("info: k0s has now applied manifest stack site")]);
  expect(asChecksWithFixes(later.watcher.healthProblems())).toEqual([]);
  expect(node.host.text(`${STACK_DIRECTORY}/a.yaml`)).toBe(POOL);
});

test("still reports a rejected manifest after a reboot, until its objects exist", async () => {
  const node = controller(POOL);
  node.stacks.unknownKinds.add(WIDGET);
  await runWatch(node, [[5 * MINUTE, () => undefined]]);
  node.host.drop("/run/corium/manifests.json");
  node.host.programs.set("journalctl", () => "");
  for (const seconds of [1, 10 * MINUTE])
    expect((await runWatch(node, [[seconds, () => undefined]])).watcher.healthProblems()).toHaveLength(1);
  node.stacks.unknownKinds.clear();
  node.host.programs.set("journalctl", node.stacks.journalctl);
  await node.host.files.write(`${STACK_DIRECTORY}/a.yaml`, POOL, { mode: 0o600 });
  const later = await runWatch(node, [[5 * MINUTE, () => undefined]]);
  expect([later.watcher.healthProblems(), later.told]).toEqual([[], [expect.stringContaining("has now applied")]]);
});

test("is outdated from the end of an operation until a whole poll has followed", async () => {
  const { watcher } = await runWatch(controller(MAP), [[1, () => undefined]]);
  const earlier = watcher.round();
  watcher.wake();
  await earlier;
  expect(watcher.isOutdated()).toBe(true);
  await watcher.round();
  expect(watcher.isOutdated()).toBe(false);
});

test("retries a manifest rejected by a webhook with backoff, and reports it once", async () => {
  const node = controller(MAP);
  node.stacks.refused.set("ConfigMap/shop/c", "failed calling webhook: no endpoints available");
  const { told } = await runWatch(node, [[60 * MINUTE, () => undefined]]);
  expect(told).toHaveLength(1);
  const tries = node.stacks.tries() / 10;
  expect(tries).toBeGreaterThan(3);
  expect(tries).toBeLessThan(8);
  node.stacks.refused.clear();
  const later = await runWatch(node, [[40 * MINUTE, () => undefined]]);
  expect(later.told).toEqual([expect.stringContaining("info: ")]);
});

test("reads the whole journal only once on a healthy node", async () => {
  const node = controller(MAP);
  await runWatch(node, [[5 * MINUTE, () => undefined]]);
  const reads = node.host.calls.filter((call) => call.includes("journalctl"));
  expect(reads.length).toBeGreaterThan(5);
  expect(reads.filter((call) => /--since=@0\b|--lines/.test(call))).toHaveLength(1);
});

test("also searches the lines that were logged just after the clock was set back", async () => {
  const { host, stacks } = controller(MAP);
  let setBackToMs = 0;
  const searchedFromMs: number[] = [];
  host.programs.set("journalctl", (request, fake) => {
    if (setBackToMs > 0) searchedFromMs.push(1000 * Number(/--since=@(\d+)/.exec(request.argv.join(" "))?.[1]));
    return stacks.journalctl(request, fake);
  });
  await runWatch({ host, stacks }, [
    [100, () => host.setNow((setBackToMs = host.clock.nowMs() - 3_600_000))],
    [200, () => undefined],
  ]);
  // The clock may have changed at any time since the poll 30 seconds earlier.
  expect(searchedFromMs[0]).toBeLessThanOrEqual(setBackToMs - 30_000);
});

test("asks systemd only once while the k0s process exists and nothing is rejected", async () => {
  const node = controller(MAP);
  const unit = await node.host.systemd.status("k0scontroller.service");
  node.host.put(`/proc/${unit.ok && unit.value.mainPid}/comm`, "k0s\n");
  const countQueries = () => node.host.calls.filter((call) => call.includes("systemd.status")).length;
  const before = countQueries();
  await runWatch(node, [[5 * MINUTE, () => undefined]]);
  expect(countQueries() - before).toBe(1);
});

test("clears the problem of a stack that has been handed over", async () => {
  const node = controller(POOL);
  node.stacks.unknownKinds.add(WIDGET);
  expect(
    asChecksWithFixes((await runWatch(node, [[5 * MINUTE, () => undefined]])).watcher.healthProblems()),
  ).toHaveLength(1);
  const later = await runWatch(node, [[5 * MINUTE, () => undefined]], createInMemoryState(), []);
  expect(asChecksWithFixes(later.watcher.healthProblems())).toEqual([]);
});

test("does not report a manifest that k0s applies on one of its own retries", async () => {
  const node = controller(MAP);
  node.stacks.refused.set("ConfigMap/shop/c", 'namespaces "shop" not found');
  const { watcher, told } = await runWatch(node, [
    [MINUTE / 2, () => node.stacks.refused.clear()],
    [10 * MINUTE, () => undefined],
  ]);
  expect([told, asChecksWithFixes(watcher.healthProblems())]).toEqual([[], []]);
});

test("keeps the directory of a rolled-back stack until its objects are gone, so that k0s deletes them", async () => {
  const node = controller("");
  const [object] = parseManifestObjects(MAP);
  if (object === undefined) throw new Error("no object");
  const clusterObjects = node.stacks.there;
  clusterObjects.set("ConfigMap/shop/c", object);
  await node.host.files.mkdir(STACK_DIRECTORY, { mode: 0o755 });
  const { whole: _whole, ...id } = object;
  const record = {
    operation: "op1",
    atMs: 0,
    state: "undone",
    files: [],
    newStacks: [{ folder: STACK_DIRECTORY, objects: [id] }],
  };
  node.host.put("/var/lib/corium/undo/op1/record.json", JSON.stringify(record));

  await runWatch(node, [[10 * MINUTE, () => undefined]], createInMemoryState(), []);
  expect(await node.host.files.stat(STACK_DIRECTORY)).toMatchObject({ value: { kind: "directory" } });
  clusterObjects.clear();
  await runWatch(node, [[5 * MINUTE, () => undefined]], createInMemoryState(), []);
  expect(await node.host.files.stat(STACK_DIRECTORY)).toEqual({ ok: true, value: null });
});

test("has k0s create a pruned object again that was still terminating when its apply was rolled back", async () => {
  const node = controller(MAP);
  const [object] = parseManifestObjects(MAP);
  if (object === undefined) throw new Error("no object");
  const { whole: _whole, ...id } = object;
  const prunes = [{ stack: STACK_DIRECTORY.split("/").at(-1), objects: [id], isDropped: false }];
  const record = { operation: "op1", atMs: 0, state: "undone", files: [], prunes };
  node.host.put("/var/lib/corium/undo/op1/record.json", JSON.stringify(record));
  await node.host.clock.sleep(60_000);
  node.stacks.find(node.host, "");
  node.stacks.there.set("ConfigMap/shop/c", { ...object, whole: { metadata: { deletionTimestamp: "now" } } });

  const finishDeletion = (): void => node.stacks.there.clear();
  await runWatch(
    node,
    [
      [5 * MINUTE, finishDeletion],
      [10 * MINUTE, () => undefined],
    ],
    createInMemoryState(),
    [],
  );
  expect([...node.stacks.there.keys()]).toEqual(["ConfigMap/shop/c"]);
  expect(node.stacks.tries()).toBe(2);
});
