import { expect, test } from "bun:test";

import { RECENT_MS, sharedLook } from "./shared-look.ts";

/** Each look answers with its number, when the test ends it. */
function rig() {
  const world = { atMs: 0, revision: 0 };
  const looks: PromiseWithResolvers<number>[] = [];
  const take = (): Promise<number> => (looks[looks.length] = Promise.withResolvers<number>()).promise;
  const shared = sharedLook(take, { monotonicMs: () => world.atMs }, () => world.revision);
  const end = async (): Promise<void> => {
    looks.at(-1)?.resolve(looks.length);
    await Bun.sleep(0);
  };
  const ask = async (how = shared.recent): Promise<number> => (await Promise.all([how(), end()]))[0];
  return { world, looks, shared, end, ask };
}

test("twenty who ask at once share one look, and nothing is looked at before or afterwards", async () => {
  const { world, looks, shared, end } = rig();
  expect(looks).toHaveLength(0);
  const asked = Array.from({ length: 20 }, shared.recent);
  await end();
  expect(new Set(await Promise.all(asked))).toEqual(new Set([1]));
  world.atMs += 60_000;
  shared.outdate();
  await end();
  expect(looks).toHaveLength(1);
});

test("a look's age counts from its beginning, however long it took", async () => {
  const { world, shared, end, ask } = rig();
  void shared.recent();
  world.atMs = RECENT_MS - 1;
  await end();
  expect(await ask()).toBe(1);
  world.atMs = RECENT_MS;
  expect(await ask()).toBe(2);
  expect(await ask(shared.now)).toBe(3);
});

test.each(["recorded", "told"])("what was %s during a look is not answered by that look", async (how) => {
  const { world, looks, shared, end } = rig();
  const before = shared.recent();
  if (how === "told") shared.outdate();
  else world.revision += 1;
  const after = [shared.recent(), shared.recent()];
  expect(looks).toHaveLength(1);
  await end();
  await end();
  expect(await Promise.all([before, ...after])).toEqual([1, 2, 2]);
});

test("a console does not see the world before a change that it has asked for", async () => {
  const { shared, ask } = rig();
  const screen = () => shared.within(3_000);
  expect([await ask(screen), await ask(screen)]).toEqual([1, 1]);
  shared.outdate();
  expect(await ask(screen)).toBe(2);
});

test("a look that failed is not remembered", async () => {
  const { looks, shared, ask } = rig();
  const failing = shared.recent();
  looks[0]?.reject(new Error("broken"));
  await expect(failing).rejects.toThrow("broken");
  expect(await ask()).toBe(2);
});
