import { expect, test } from "bun:test";
import fc from "fast-check";
import type { ResticSnapshot } from "../../restic/model.ts";
import { selectGoodCopies, sourceTag } from "./model.ts";
import { selectExpiredSnapshots } from "./retention.ts";

const toSnapshots = (tags: readonly (readonly string[])[]): readonly ResticSnapshot[] =>
  tags.map((each, index) => ({ id: String(index), at: "", path: "/srv/a", tags: each }));
const expire = (snapshots: readonly ResticSnapshot[], keep: number): readonly string[] =>
  selectExpiredSnapshots(
    snapshots,
    { kind: "volume", name: "a" },
    { keep, runTag: "run=now", nowMs: Date.UTC(2026, 5, 1) },
  );

test("keeps the newest good copies, and every snapshot of another source", () => {
  fc.assert(
    fc.property(fc.array(fc.subarray(["volume=a", "good"])), fc.integer({ min: 1, max: 4 }), (tags, keep) => {
      const snapshots = toSnapshots(tags);
      const left = snapshots.filter(({ id }) => !expire(snapshots, keep).includes(id));
      const isOther = (each: ResticSnapshot): boolean => !each.tags.includes("volume=a");
      expect(selectGoodCopies(left)).toEqual(selectGoodCopies(snapshots).slice(0, keep));
      expect(left.filter(isOther)).toEqual(snapshots.filter(isOther));
    }),
  );
});

test("keeps this run's copy although the clock was set back", () => {
  const good = ["volume=a", "good"];
  expect(expire(toSnapshots([good, [...good, "run=now"]]), 1)).toEqual(["0"]);
});

test("neither deletes nor counts copies that are dated in the future", () => {
  const times = ["2036-01-02", "2036-01-01", "2026-01-03", "2026-01-02", "2026-01-01"];
  const snapshots = times.map((at) => ({ id: at, at, path: "/srv/a", tags: ["volume=a", "good"] }));
  expect(expire(snapshots, 2)).toEqual(["2026-01-01"]);
});

test("a tag holds any directory name, without the commas and spaces that restic would change", () => {
  fc.assert(
    fc.property(fc.string({ unit: "grapheme" }), fc.string(), (first, second) => {
      const source = { kind: "directory", name: `/${first}${second}` } as const;
      expect(sourceTag(source)).not.toMatch(/[,\s]/);
      expect(selectGoodCopies(toSnapshots([[sourceTag(source), "good"]]))[0]?.source).toEqual(source);
    }),
  );
});
