import { expect, test } from "bun:test";
import fc from "fast-check";
import { K0S_IMAGES } from "../../k0s/paths.ts";
import type { Reason } from "../../lib/core/notice.ts";
import { WAITING_IMAGES } from "../../lib/core/paths.ts";
import { type FakeHost, fakeHost, MachineDied } from "../../test/support/fake-host.ts";
import { imagePrograms, sampleBundle } from "../../test/support/fake-images.ts";
import { changeParts } from "../parts/change.ts";
import { pathIn } from "./model.ts";
import { removeDanglingLinks, repairOrder } from "./order.ts";
import { advancePush, receivePart } from "./push.ts";
import { IMAGE_LIST } from "./render.ts";

type Sample = ReturnType<typeof sampleBundle>;

/** Four bundles in the order of their file names, three of them with one name. */
const BUNDLES = [...["1", "2", "3"].map((layers) => sampleBundle("shop", layers)), sampleBundle("web")].toSorted(
  (a, b) => (a.path < b.path ? -1 : 1),
);
const [first, second] = BUNDLES as [Sample, Sample];
const anyOrder = fc.shuffledSubarray(BUNDLES, { minLength: 1 });
const pathsOf = (bundles: readonly Sample[]): string[] => bundles.map(({ path }) => path);

/** The bundles in the order of their last import at a start of k0s, which reads its directory by name and follows links. */
async function importOrder(host: FakeHost): Promise<string[]> {
  const listed = await host.files.list(K0S_IMAGES);
  const entries = (listed.ok ? listed.value : []).map((entry) => `${K0S_IMAGES}/${entry}`);
  const targets = entries.map((path) => host.node(path)?.target ?? path);
  return targets.filter((path, index) => host.node(path) !== undefined && targets.lastIndexOf(path) === index);
}

async function push(host: FakeHost, bundle: Sample): Promise<void> {
  const bytes = Buffer.from(bundle.content);
  const pushed = { ...bundle, sizeBytes: bytes.length, isInService: true };
  const begun = await advancePush(host, pushed);
  if (begun.ok && begun.value.state === "partial") await receivePart(host, pushed, 0, bytes);
  expect(await advancePush(host, pushed)).toMatchObject({ value: { state: "in-place" } });
}

async function name(host: FakeHost, bundle: Sample, reason: Reason): Promise<void> {
  host.put(pathIn(WAITING_IMAGES, bundle), bundle.content);
  const content = JSON.stringify([{ name: bundle.name, sha256: bundle.sha256 }]);
  const done = await changeParts({ host, reason, warn: () => {} }, [{ path: IMAGE_LIST, mode: 0o600, content }]);
  expect(done.ok).toBe(true);
}

/** An earlier release put each bundle there and did nothing else. */
async function olderNode(bundles: readonly Sample[]): Promise<FakeHost> {
  const host = fakeHost({ programs: imagePrograms });
  for (const { path, content } of bundles) {
    host.put(path, content);
    await host.clock.sleep(1_000);
  }
  host.sync();
  return host;
}

test("pushed bundles are imported in the order of their last push", () =>
  fc.assert(
    fc.asyncProperty(fc.array(fc.constantFrom(...BUNDLES), { maxLength: 8 }), async (pushes) => {
      const host = await olderNode([]);
      for (const bundle of pushes) await push(host, bundle);
      const expected = pushes.filter((bundle, index) => pushes.lastIndexOf(bundle) === index);
      expect(await importOrder(host)).toEqual(pathsOf(expected));
    }),
  ));

test.each([
  [first, second],
  [second, first],
])("the bundle of an apply wins, and the one before it wins again after an undo (%#)", async (old, next) => {
  const host = await olderNode([]);
  await name(host, old, "first-boot");
  await name(host, next, "apply");
  expect(await importOrder(host)).toEqual(pathsOf([old, next]));
  await name(host, old, "undo");
  expect(await importOrder(host)).toEqual(pathsOf([next, old]));
  await name(host, next, "apply");
  expect(await importOrder(host)).toEqual(pathsOf([old, next]));
});

test("bundles that an earlier release left are ordered by age, also if the repair loses power at any call", () =>
  fc.assert(
    fc.asyncProperty(anyOrder, fc.integer({ min: 1, max: 10 }), async (bundles, call) => {
      const host = await olderNode(bundles);
      host.dieAt(call, "after");
      await repairOrder(host).catch((error: unknown) => expect(error).toBeInstanceOf(MachineDied));
      host.boot();
      await repairOrder(host);
      expect(await importOrder(host)).toEqual(pathsOf(bundles));
    }),
  ));

test("bundles whose names are in order get no link, and a removed bundle leaves none", async () => {
  const host = await olderNode([first]);
  await push(host, second);
  expect(host.paths(`${K0S_IMAGES}/`)).toEqual(pathsOf([first, second]));
  await push(host, first);
  await host.files.remove(first.path);
  await removeDanglingLinks(host);
  expect(host.paths(`${K0S_IMAGES}/`)).toEqual([second.path]);
});
