import { expect, setDefaultTimeout, test } from "bun:test";
import { ENCRYPTION_MARKER_FILE } from "../../k0s/secret-encryption/model.ts";
import { ok } from "../../lib/core/result.ts";
import { LOCAL_UPGRADE_REQUEST, NEW_RELEASE, sampleRelease, TwoSlotMachine } from "../../test/support/two-slots.ts";
import { createKeylessSlot } from "./keyless-slot.ts";
import { readStoredSlotReleases, writeSlotReleases } from "./records.ts";
import { migrateOldDefaults } from "../../config/old-defaults.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const options = { leastSleepMs: 60_000 };
const upgraded = new TwoSlotMachine(options);
await upgraded.upgrade(NEW_RELEASE);

/** Returns a node whose previous release, in slot A, has this render version. Release 0.2.1 has 6. */
function createNode(renderVersion: number): TwoSlotMachine {
  const machine = new TwoSlotMachine(options, upgraded);
  const releases = readStoredSlotReleases(machine.state);
  if (releases?.slots.A === undefined) throw new Error("the node has no previous release");
  const slots = { ...releases.slots, A: { ...releases.slots.A, renderVersion } };
  writeSlotReleases(machine.state, { ...releases, slots });
  machine.state.baseline.inherit(migrateOldDefaults(machine.state.baseline.get()?.document.text ?? ""));
  return machine;
}

const planRollback = (machine: TwoSlotMachine) =>
  machine.service().rollback({ ...LOCAL_UPGRADE_REQUEST, isDryRun: true });

test.each([
  [6, "1.0.0", "fail"],
  [8, undefined, "good"],
] as const)("with render version %d, finds the release %p and leaves its slot %s", async (version, found, state) => {
  const machine = createNode(version);
  const slot = createKeylessSlot(machine.ports());
  expect([await slot.find(), machine.env().state.A]).toEqual([ok(found), "good"]);
  expect([await slot.disable(), await slot.find()]).toEqual([ok(undefined), ok(undefined)]);
  expect([machine.env().state.A, (await planRollback(machine)).ok]).toEqual([state, found === undefined]);
});

test("refuses if the next boot would start the older release", async () => {
  const machine = new TwoSlotMachine(options, upgraded);
  const releases = readStoredSlotReleases(machine.state);
  if (releases !== undefined)
    writeSlotReleases(machine.state, { ...releases, slots: { B: { ...NEW_RELEASE, renderVersion: 6 } } });
  await machine.boot("A");
  expect(await createKeylessSlot(machine.ports()).find()).toMatchObject({ error: { code: "secret-encryption" } });
});

test("refuses a rollback and a downgrade to an older release only while Secrets may be encrypted", async () => {
  const [machine, older] = [createNode(6), sampleRelease("1.0.1", { renderVersion: 6 })];
  machine.host.put(ENCRYPTION_MARKER_FILE, "");
  expect(await planRollback(machine)).toMatchObject({ error: { code: "secret-encryption" } });
  expect(await machine.stage(older, { allowDowngrade: true })).toMatchObject({ code: "secret-encryption" });
  await machine.host.files.remove(ENCRYPTION_MARKER_FILE);
  expect((await planRollback(machine)).ok).toBe(true);
  expect(await machine.stage(older, { allowDowngrade: true })).toBeUndefined();
});
