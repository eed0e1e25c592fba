import { expect, test } from "bun:test";
import type { VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Takeover, VolumeRollback } from "../volume-backup/succession.ts";
import { chooseCopy } from "./choose-copy.ts";

const TARGET = { name: "shop/db", path: "/volumes/pvc-1_shop_db" };
const at = "2027-01-01T00:00:00.000Z";

/** Each letter is a run of that machine, and the ID of its copy is the letter and the run's number. */
const listCopies = (runs: string): readonly VolumeSnapshot[] =>
  Array.from(runs, (repository, index) => {
    const sequence = index + 1;
    return {
      ...TARGET,
      id: `${repository}${sequence}`,
      at,
      node: "n1",
      repository,
      sizeBytes: 1,
      consistency: "live",
      sequence,
    } as const;
  }).toReversed();

const takeOver = (repository: string, sequence: number, predecessors: readonly string[]): Takeover => ({
  id: `${repository}@${sequence}`,
  at,
  sequence,
  nodes: ["n1"],
  predecessors: [...predecessors],
  repository,
});

const B = takeOver("b", 1, ["a"]);
const C = takeOver("c", 3, ["a", "b", B.id]);
const UNFENCED = takeOver("a", 2, ["b", B.id]);

/** Returns the ID of the copy, or those of the conflict's sides. */
function choose(
  runs: string,
  takeovers: readonly Takeover[],
  rollbacks: VolumeRollback[] = [],
  ownRepository?: string,
) {
  const { snapshot, conflict } = chooseCopy(TARGET, listCopies(runs), { takeovers, rollbacks }, { ownRepository });
  return conflict?.sides.map(({ id }) => id).join(" or ") ?? snapshot?.id;
}

test.each([
  ["without records, the last run wins", "aba", [], "a3"],
  ["a successor's copy wins", "ab", [B], "b2"],
  ["a successor without a copy leaves one line", "aa", [B], "a2"],
  ["a replaced machine's later copy is a conflict", "aba", [B], "a3 or b2"],
  ["one more copy of the successor does not settle it", "abab", [B], "b4 or a3"],
  ["two more do", "ababb", [B], "b5"],
  ["unless the replaced machine made as many", "abaabb", [B], "b6 or a4"],
  ["a replaced machine never wins by its number of copies", "abaaaa", [B], "a6 or b2"],
  ["the next takeover settles it", "abac", [B, C], "c4"],
  ["unfencing reverses the succession", "aba", [B, UNFENCED], "a3"],
  ["the overruled machine's later copy is a conflict", "abab", [B, UNFENCED], "b4 or a3"],
  ["a machine replaced before its first run is one too", "acb", [B, takeOver("c", 1, ["a", B.id])], "b3 or c2"],
] as const)("%s", (_, runs, takeovers, expected) => {
  expect(choose(runs, takeovers)).toBe(expected);
});

test("a node in service takes its own copy, unless it has been replaced", () => {
  expect([choose("abc", [B], [], "c"), choose("ab", [B], [], "a")]).toEqual(["c3", "b2 or a1"]);
});

test("the copies of the side that was not chosen do not stand in for a damaged one", () => {
  const choice = chooseCopy(TARGET, listCopies("aaba"), { takeovers: [B], rollbacks: [] }, { prefer: { "*": "b3" } });
  expect([choice.snapshot?.id, choice.passedOver.map(({ id }) => id)]).toEqual(["b3", ["a4", "a2"]]);
});

test("a copy whose data a restore has discarded is a conflict until the next run", () => {
  const restore = (snapshot: string): VolumeRollback[] => [{ ...TARGET, at, sequence: 2, node: "n1", snapshot }];
  expect(choose("aa", [], restore("a1"))).toBe("a1 or a2");
  expect(choose("aaa", [], restore("a1"))).toBe("a3");
  expect(choose("aa", [], restore("a2"))).toBe("a2");
});
