import { expect, test } from "bun:test";
import { createInMemoryState } from "../../state/open.ts";
import { NEW_RELEASE, OLD_RELEASE } from "../../test/support/two-slots.ts";
import { writeSlotReleases } from "./records.ts";
import { readUpgradeStatus } from "./report.ts";

test("reports the staged release as running after a renewal installed it", () => {
  const state = createInMemoryState();
  writeSlotReleases(state, {
    good: "A",
    slots: { A: OLD_RELEASE, B: NEW_RELEASE },
    isStaged: true,
    failed: [],
    snapshots: [],
  });
  const { running, target } = readUpgradeStatus(state, { slot: "B", release: NEW_RELEASE });
  expect([running.digest, target]).toEqual([NEW_RELEASE.digest, undefined]);
});
