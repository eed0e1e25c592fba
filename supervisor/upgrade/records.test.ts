import { expect, test } from "bun:test";
import { memoryState } from "../../state/open.ts";
import { NEW, OLD } from "../../test/support/two-slots.ts";
import { writeReleases } from "./records.ts";
import { reportUpgrade } from "./report.ts";

test("after a renewal with the release that was staged, the old one was said to run", () => {
  const state = memoryState();
  writeReleases(state, { good: "A", slots: { A: OLD, B: NEW }, isStaged: true, failed: [], snapshots: [] });
  const { running, target } = reportUpgrade(state, { slot: "B", release: NEW });
  expect([running.digest, target]).toEqual([NEW.digest, undefined]);
});
