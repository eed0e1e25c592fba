import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ResticSnapshot } from "../../restic/model.ts";
import { selectGoodCopies, sourceTag } from "./model.ts";
import { orderSnapshots } from "./order.ts";
import { selectExpiredSnapshots } from "./retention.ts";

const toSnapshots = (tags: readonly (readonly string[])[]): readonly ResticSnapshot[] =>
  tags.map((each, index) => ({ id: String(index), at: "", path: "/srv/a", tags: each }));
const expire = (snapshots: readonly ResticSnapshot[], keep: number): readonly string[] =>
  selectExpiredSnapshots(snapshots, { kind: "volume", name: "a" }, { keep, runTag: "run=now", nowMs: 0 });

test("keeps the newest good copies, and every snapshot of another source", async () => {
  await fc.assert(
    fc.property(fc.array(fc.subarray(["volume=a", "good"])), fc.integer({ min: 1, max: 4 }), (tags, keep) => {
      const snapshots = toSnapshots(tags);
      const left = snapshots.filter(({ id }) => !expire(snapshots, keep).includes(id));
      const isOther = (each: ResticSnapshot): boolean => !each.tags.includes("volume=a");
      expect(selectGoodCopies(left)).toEqual(selectGoodCopies(snapshots).slice(0, keep));
      expect(left.filter(isOther)).toEqual(snapshots.filter(isOther));
    }),
  );
});

test("keeps an unnumbered copy from the future until enough numbered ones follow it", () => {
  const dated = (at: string, ...tags: string[]) => ({ id: at, at, path: "/", tags: ["volume=a", "good", ...tags] });
  const old = ["2036-01-01", "2026-01-03", "2026-01-02", "2026-01-01"].map((at) => dated(at));
  const numbered = [1, 2].map((run) => dated(`2010-01-0${run}`, `sequence=${run}`, "after=2036-01-01"));
  const expireDated = (all: readonly ResticSnapshot[]) => expire(orderSnapshots(all, Date.UTC(2026, 5)), 2);
  expect(expireDated(old)).toEqual(["2026-01-01"]);
  expect(expireDated([...old, ...numbered]).toSorted()).toEqual(old.map(({ id }) => id).toSorted());
});

test("keeps the last copy before each sharp drop in size, until the volume has grown again", () => {
  const expireSizes = (...sizes: number[]) =>
    expire(toSnapshots(sizes.map((mib) => ["volume=a", "good", `bytes=${mib * 2 ** 20}`])), 1);
  expect(expireSizes(0, 10, 10, 1000, 900)).toEqual(["2", "4"]);
  expect(expireSizes(500, 0, 1000)).toEqual(["1", "2"]);
});

test("copies from before a change do not count, and are kept only while they are held or the newest", () => {
  const [nightly, change] = [
    ["volume=a", "good"],
    ["volume=a", "good", "change"],
  ];
  const snapshots = toSnapshots([change, change, change, nightly, nightly, nightly, change]);
  const policy = { keep: 2, runTag: "run=now", nowMs: 0, held: ["2", "6"] };
  expect(selectExpiredSnapshots(snapshots, { kind: "volume", name: "a" }, policy)).toEqual(["1", "5"]);
});

test("a tag holds any directory name, without the commas and spaces that restic would change", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme" }), fc.string(), (first, second) => {
      const source = { kind: "directory", name: `/${first}${second}` } as const;
      expect(sourceTag(source)).not.toMatch(/[,\s]/);
      expect(selectGoodCopies(toSnapshots([[sourceTag(source), "good"]]))[0]?.source).toEqual(source);
    }),
  );
});

test("a safety copy displaces no backup, and expires after a week once the backups from before it have", () => {
  const at = "2026-01-01T00:00:00Z";
  const expireAfter = (days: number, keep: number): readonly string[] => {
    const tags = [["volume=a"], ["safety-volume=a", "holds=3"], ["volume=a"], ["volume=a"]];
    const snapshots = tags.map((each, index) => ({
      id: String(index),
      at,
      path: "/srv/a",
      tags: [...each, "good"],
      sequence: tags.length - index,
    }));
    const policy = { keep, runTag: "run=now", nowMs: Date.parse(at) + days * 86_400_000 };
    return selectExpiredSnapshots(snapshots, { kind: "volume", name: "a" }, policy);
  };
  expect(expireAfter(6, 1)).toEqual(["2"]);
  expect(expireAfter(8, 1)).toEqual(["2", "3", "1"]);
  expect(expireAfter(8, 2)).toEqual(["3"]);
  expect(expireAfter(8, 4)).toEqual([]);
});
