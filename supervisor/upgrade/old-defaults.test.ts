/** Tests that a node goes back to a release with the old defaults only while its document means the same there. */
import { expect, test } from "bun:test";
import { describeEndOfRollback } from "../../apply/inherited.ts";
import type { ApplyDependencies, ParsedApply } from "../../apply/service/model.ts";
import { migrateOldDefaults } from "../../config/old-defaults.ts";
import { LOCAL_UPGRADE_REQUEST, NEW_RELEASE, sampleRelease, TwoSlotMachine } from "../../test/support/two-slots.ts";
import { readStoredSlotReleases, writeSlotReleases } from "./records.ts";

const options = { leastSleepMs: 60_000 };
const upgraded = new TwoSlotMachine(options);
await upgraded.upgrade(NEW_RELEASE);

function createNode(isUpgraded: boolean): TwoSlotMachine {
  const machine = new TwoSlotMachine(options, upgraded);
  const { state } = machine;
  const releases = readStoredSlotReleases(state);
  if (releases?.slots.A === undefined) throw new Error("the node has no previous release");
  writeSlotReleases(state, { ...releases, slots: { ...releases.slots, A: { ...releases.slots.A, version: "0.2.2" } } });
  if (isUpgraded) state.baseline.inherit(migrateOldDefaults(state.baseline.get()?.document.text ?? ""));
  return machine;
}

const planRollback = (machine: TwoSlotMachine) =>
  machine.service().rollback({ ...LOCAL_UPGRADE_REQUEST, isDryRun: true });

test("a node that relies on the new defaults refuses a rollback and a downgrade to 0.2", async () => {
  const machine = createNode(false);
  const error = { code: "document", message: expect.stringContaining("misread cluster.kubeletDirectory") };
  expect(await planRollback(machine)).toMatchObject({ error });
  expect(await machine.stage(sampleRelease("0.2.2"), { allowDowngrade: true })).toMatchObject(error);
});

test("an upgraded node can roll back", async () => {
  expect((await planRollback(createNode(true))).ok).toBe(true);
});

test.each([
  ["kubernetes: {audit: true}", []],
  [
    "kubernetes: {podSecurity: {}}",
    [expect.stringMatching(/ENDS THE ROLLBACK to release 0\.2\.2.*podSecurity\.level/)],
  ],
])("the plan for %s says whether it ends the rollback", (block, lines) => {
  const { state } = createNode(true);
  const node = { state, findOtherRelease: () => "0.2.2" } as ApplyDependencies;
  const request = { baseline: state.baseline.get(), text: `role: single\n${block}` } as ParsedApply;
  expect(describeEndOfRollback(node, request)).toEqual(lines);
});
