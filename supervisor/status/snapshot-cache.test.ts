import { expect, test } from "bun:test";

import { STATUS_CACHE_MAX_AGE_MS, createStatusCache } from "./snapshot-cache.ts";

/** Creates a cache whose snapshots resolve to their sequence number when the test calls `end`. */
function createFixture() {
  const world = { atMs: 0, revision: 0 };
  const looks: PromiseWithResolvers<number>[] = [];
  const take = (): Promise<number> => (looks[looks.length] = Promise.withResolvers<number>()).promise;
  const shared = createStatusCache(take, { monotonicMs: () => world.atMs }, () => world.revision);
  const end = async (): Promise<void> => {
    looks.at(-1)?.resolve(looks.length);
    await Bun.sleep(0);
  };
  const ask = async (how = shared.recent): Promise<number> => (await Promise.all([how(), end()]))[0];
  return { world, looks, shared, end, ask };
}

test("twenty concurrent callers share one snapshot, and none is taken without a request", async () => {
  const { world, looks, shared, end } = createFixture();
  expect(looks).toHaveLength(0);
  const requests = Array.from({ length: 20 }, shared.recent);
  await end();
  expect(new Set(await Promise.all(requests))).toEqual(new Set([1]));
  world.atMs += 60_000;
  shared.invalidate();
  await end();
  expect(looks).toHaveLength(1);
});

test("counts a snapshot's age from its start, however long it took", async () => {
  const { world, shared, end, ask } = createFixture();
  void shared.recent();
  world.atMs = STATUS_CACHE_MAX_AGE_MS - 1;
  await end();
  expect(await ask()).toBe(1);
  world.atMs = STATUS_CACHE_MAX_AGE_MS;
  expect(await ask()).toBe(2);
  expect(await ask(shared.now)).toBe(3);
});

test.each(["recorded", "told"])("takes a new snapshot if a change is %s while one is in progress", async (how) => {
  const { world, looks, shared, end } = createFixture();
  const before = shared.recent();
  if (how === "told") shared.invalidate();
  else world.revision += 1;
  const after = [shared.recent(), shared.recent()];
  expect(looks).toHaveLength(1);
  await end();
  await end();
  expect(await Promise.all([before, ...after])).toEqual([1, 2, 2]);
});

test("gives a console a new snapshot after an invalidation", async () => {
  const { shared, ask } = createFixture();
  const screen = () => shared.within(3_000);
  expect([await ask(screen), await ask(screen)]).toEqual([1, 1]);
  shared.invalidate();
  expect(await ask(screen)).toBe(2);
});

test("does not cache a failed snapshot", async () => {
  const { looks, shared, ask } = createFixture();
  const failing = shared.recent();
  looks[0]?.reject(new Error("broken"));
  await expect(failing).rejects.toThrow("broken");
  expect(await ask()).toBe(2);
});
