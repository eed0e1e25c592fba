import { expect, test } from "bun:test";
import { memoryState } from "../../state/open.ts";
import { NEW, OLD } from "../../test/support/two-slots.ts";
import { writeReleases } from "./records.ts";
import { reportUpgrade } from "./report.ts";

test("reports the staged release as running after a renewal installed it", () => {
  const state = memoryState();
  writeReleases(state, { good: "A", slots: { A: OLD, B: NEW }, isStaged: true, failed: [], snapshots: [] });
  const { running, target } = reportUpgrade(state, { slot: "B", release: NEW });
  expect([running.digest, target]).toEqual([NEW.digest, undefined]);
});
