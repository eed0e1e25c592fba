import { expect, test } from "bun:test";
import { objectsIn } from "../../k0s/objects/wanted.ts";
import { memoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeStacks } from "../../test/support/fake-stacks.ts";
import { type Timeline, withTimeline } from "../../test/support/timeline.ts";
import { manifestWatcher } from "./manifest-watch.ts";

const FOLDER = "/var/lib/k0s/manifests/site";
const WIDGET = "widgets.example.org/v1 Widget";
const POOL = "{apiVersion: widgets.example.org/v1, kind: Widget, metadata: {name: w, namespace: shop}}\n";
const MAP = "{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: shop}}\n";
const running = { activeState: "active", subState: "running", loadState: "loaded", mainPid: 7 };

function controller(text: string) {
  const stacks = fakeStacks();
  const host = fakeHost({
    programs: { k0s: stacks.k0s, journalctl: stacks.journalctl },
    units: { "k0scontroller.service": running },
  });
  if (text !== "") host.put(`${FOLDER}/a.yaml`, text);
  return { stacks, host };
}

async function watched(
  { host }: ReturnType<typeof controller>,
  plan: Timeline,
  state = memoryState(),
  names: readonly string[] = ["site"],
) {
  const ending = new AbortController();
  const say = (line: string): void => {
    throw new Error(line);
  };
  const timed = withTimeline(host, [...plan, [plan.at(-1)?.[0] ?? 0, () => ending.abort()]]);
  const watcher = manifestWatcher({
    host: timed,
    state,
    stateDir: "/var/lib/corium",
    stacks: () => names,
    memoryPath: "/run/corium/manifests.json",
    say,
  });
  await watcher.watch(ending.signal);
  return { watcher, told: state.events.last().map(({ severity, message }) => `${severity}: ${message}`) };
}

const MINUTE = 60;

test("an object of a kind that came later was never made: k0s is made to try again once the kind is there", async () => {
  const one = controller(POOL);
  one.stacks.unknownKinds.add(WIDGET);
  const { watcher, told } = await watched(one, [[20 * MINUTE, () => undefined]]);
  expect(told).toEqual([expect.stringContaining("error: k0s refuses of the manifests site: Widget/shop/w")]);
  expect(watcher.troubles()).toEqual([{ name: "manifests site", message: told[0]?.replace("error: ", "") ?? "" }]);
  // Not once more as long as nothing has changed.
  expect(one.stacks.tries()).toBe(10);

  one.stacks.unknownKinds.clear();
  // By a daemon that was started again.
  const later = await watched(one, [[3 * MINUTE, () => undefined]]);
  expect([...one.stacks.there.keys()]).toEqual(["Widget/shop/w"]);
  expect(later.told).toEqual([expect.stringContaining("info: k0s has applied the manifests site")]);
  expect(later.watcher.troubles()).toEqual([]);
  expect(one.host.text(`${FOLDER}/a.yaml`)).toBe(POOL);
});

test("a webhook that was not there yet: tried again later and later, and told once", async () => {
  const one = controller(MAP);
  one.stacks.refused.set("ConfigMap/shop/c", "failed calling webhook: no endpoints available");
  const { told } = await watched(one, [[60 * MINUTE, () => undefined]]);
  expect(told).toHaveLength(1);
  const tries = one.stacks.tries() / 10;
  expect(tries).toBeGreaterThan(3);
  expect(tries).toBeLessThan(8);
  one.stacks.refused.clear();
  const later = await watched(one, [[40 * MINUTE, () => undefined]]);
  expect(later.told).toEqual([expect.stringContaining("info: ")]);
});

test("a refusal of the only stack kept the node degraded after that stack was handed over", async () => {
  const one = controller(POOL);
  one.stacks.unknownKinds.add(WIDGET);
  expect((await watched(one, [[5 * MINUTE, () => undefined]])).watcher.troubles()).toHaveLength(1);
  const later = await watched(one, [[5 * MINUTE, () => undefined]], memoryState(), []);
  expect(later.watcher.troubles()).toEqual([]);
});

test("what k0s takes at its third try is nobody's trouble", async () => {
  const one = controller(MAP);
  one.stacks.refused.set("ConfigMap/shop/c", 'namespaces "shop" not found');
  const { watcher, told } = await watched(one, [
    [MINUTE / 2, () => one.stacks.refused.clear()],
    [10 * MINUTE, () => undefined],
  ]);
  expect([told, watcher.troubles()]).toEqual([[], []]);
});

test("a stack that was taken back leaves its folder until its objects are gone, or k0s would keep them for ever", async () => {
  const one = controller("");
  const [object] = objectsIn(MAP);
  if (object === undefined) throw new Error("no object");
  const there = one.stacks.there as Map<string, typeof object>;
  there.set("ConfigMap/shop/c", object);
  await one.host.files.mkdir(FOLDER, { mode: 0o755 });
  const { whole: _whole, ...id } = object;
  const record = {
    operation: "op1",
    atMs: 0,
    state: "undone",
    files: [],
    newStacks: [{ folder: FOLDER, objects: [id] }],
  };
  one.host.put("/var/lib/corium/undo/op1/record.json", JSON.stringify(record));

  await watched(one, [[10 * MINUTE, () => undefined]], memoryState(), []);
  expect(await one.host.files.stat(FOLDER)).toMatchObject({ value: { kind: "directory" } });
  there.clear();
  await watched(one, [[5 * MINUTE, () => undefined]], memoryState(), []);
  expect(await one.host.files.stat(FOLDER)).toEqual({ ok: true, value: null });
});
