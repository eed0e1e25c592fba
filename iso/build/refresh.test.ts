import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MAX_STAGE_AGE_MS as DAY_MS, type RefreshOptions, runRefreshedStage } from "./refresh.ts";
import { BuildError } from "./run.ts";

const top = mkdtempSync(join(tmpdir(), "corium-refresh-"));
afterAll(() => rmSync(top, { recursive: true }));
const START_MS = Date.UTC(2026, 5, 1);
const RECIPE = "0123456789abcdef";

function createCheckout() {
  const cache = mkdtempSync(join(top, "cache-"));
  const mirror: { offers: string | undefined; requests: number } = { offers: "old", requests: 0 };
  const build = (afterMs: number, more: Partial<RefreshOptions> = {}, recipeKey = RECIPE) => {
    const nowMs = START_MS + afterMs;
    const options = { lockHash: "lock", isForced: false, nowMs, runStartedMs: nowMs, ...more };
    const { key, path } = runRefreshedStage({ cache, name: "base", recipeKey }, options, (target) => {
      mirror.requests += 1;
      if (mirror.offers === undefined) throw new BuildError("the mirror is unreachable");
      writeFileSync(target, mirror.offers);
    });
    return { key, content: readFileSync(path, "utf8") };
  };
  return { cache, mirror, build };
}

test("uses the cache for a day, then picks up updates under a new key", () => {
  const { mirror, build } = createCheckout();
  const first = build(0);
  mirror.offers = "new";
  expect(build(DAY_MS - 1)).toEqual(first);
  const second = build(DAY_MS);
  expect([second.content, second.key === first.key]).toEqual(["new", false]);
});

test("keeps a replaced result for concurrent builds, and drops it at the next refresh", () => {
  const { cache, build } = createCheckout();
  const expectResults = (...results: readonly { key: string }[]): void =>
    expect(readdirSync(cache).toSorted()).toEqual(
      [`base-${RECIPE}.json`, ...results.map(({ key }) => `base-${key}`)].toSorted(),
    );
  const [first, second] = [build(0), build(DAY_MS)];
  expectResults(first, second);
  expectResults(second, build(2 * DAY_MS));
});

test.each<[string, number, Partial<RefreshOptions>]>([
  ["the lock has changed", 1, { lockHash: "other" }],
  ["the build is forced, as with --update-lock", 0, { isForced: true }],
  ["the result was built with a clock that was ahead", -1, {}],
])("builds again if %s", (_, afterMs, options) => {
  const { mirror, build } = createCheckout();
  build(0);
  mirror.offers = "new";
  expect(build(afterMs, options).content).toBe("new");
});

test("does not build again in the middle of a run", () => {
  const { build } = createCheckout();
  const first = build(0);
  expect(build(DAY_MS + 1, { runStartedMs: START_MS + DAY_MS - 1 })).toEqual(first);
});

test.each(["new", undefined])("contacts the mirror once per run when it offers %p", (offers) => {
  const { mirror, build } = createCheckout();
  build(0);
  Object.assign(mirror, { offers, requests: 0 });
  const results = [1, 2, 3].map((days) => build(days * DAY_MS, { runStartedMs: START_MS + DAY_MS }).content);
  expect([new Set(results), mirror.requests]).toEqual([new Set([offers ?? "old"]), 1]);
});

test("uses the cache while offline, and tries again in the next run", () => {
  const { mirror, build } = createCheckout();
  const first = build(0);
  mirror.offers = undefined;
  expect(build(DAY_MS)).toEqual(first);
  mirror.offers = "new";
  expect(build(DAY_MS + 1).content).toBe("new");
});

test("fails offline if there is no cache or the build is forced", () => {
  const { mirror, build } = createCheckout();
  build(0);
  mirror.offers = undefined;
  expect(() => build(1, { isForced: true })).toThrow("unreachable");
  expect(() => build(1, {}, "fedcba9876543210")).toThrow("unreachable");
});

test("treats a result of unknown age as outdated, but usable offline", () => {
  const { cache, mirror, build } = createCheckout();
  writeFileSync(join(cache, `base-${RECIPE}`), "ancient");
  mirror.offers = undefined;
  expect(build(0)).toEqual({ key: RECIPE, content: "ancient" });
  mirror.offers = "new";
  expect(build(1).content).toBe("new");
});

test("keeps the result of another recipe when it refreshes", () => {
  const { build } = createCheckout();
  const other = build(DAY_MS, {}, "fedcba9876543210");
  build(0);
  build(DAY_MS);
  expect(build(DAY_MS + 1, {}, "fedcba9876543210")).toEqual(other);
});
