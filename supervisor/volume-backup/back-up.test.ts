import { expect, test } from "bun:test";
import { createFakeResticNode, FAKE_DESTINATION } from "../../test/support/fake-restic.ts";
import { CLOCK_SUSPECT_PATH } from "../node/clock-problem.ts";
import { readVolumeBackupRecord, updateVolumeBackupRecord } from "./records.ts";

test("deletes no copy after a check has found damage", async () => {
  const node = await createFakeResticNode();
  for (const _ of [1, 2]) expect(await node.backUp()).toMatchObject({ ok: true });
  expect(node.listSnapshots()).toHaveLength(1);
  updateVolumeBackupRecord(node.state, FAKE_DESTINATION, { damage: "a pack is missing" });
  expect(await node.backUp()).toMatchObject({ error: { code: "damaged" } });
  expect(node.listSnapshots()).toHaveLength(2);
});

test("deletes no copy while the clock has jumped", async () => {
  const node = await createFakeResticNode();
  node.host.put(CLOCK_SUSPECT_PATH, "ahead 1700000000");
  for (const _ of [1, 2]) expect(await node.backUp()).toMatchObject({ ok: true });
  expect(node.listSnapshots()).toHaveLength(2);
  await node.host.files.remove(CLOCK_SUSPECT_PATH);
  await node.backUp();
  expect(node.listSnapshots()).toHaveLength(1);
});

test("numbers a run above those of all other machines", async () => {
  const node = await createFakeResticNode();
  node.addCopy("a", ["sequence=41"], { sequence: 41 });
  node.addCopy("b", [], { sequence: "garbled" });
  await node.backUp();
  expect(node.listSnapshots().at(-1)?.tags).toContain("sequence=42");
});

test("keeps the last large copy of a volume that has shrunk, and warns once", async () => {
  const node = await createFakeResticNode();
  for (const sizeBytes of [2 ** 20, 0, 0, 0]) {
    node.data.sizeBytes = sizeBytes;
    await node.backUp();
  }
  expect(node.listSnapshots().map(({ tags }) => tags.includes("bytes=1048576"))).toEqual([true, false]);
  expect(readVolumeBackupRecord(node.state, FAKE_DESTINATION).volumes?.[0]?.warnings).toEqual([
    expect.stringContaining("has shrunk from 1"),
  ]);
  expect(node.state.events.last().filter(({ severity }) => severity === "warning")).toHaveLength(1);
});
