import { expect, test } from "bun:test";
import { formatVolumeList } from "../../cctl/output/volume-backup.ts";
import type { VolumeBackupAnswer } from "../../api/volume-backup.ts";
import { fail } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { planVolumesAfterReset } from "../../provision/reset/volumes-plan.ts";
import { activeFakeUnit } from "../../test/stories/story-node.ts";
import { createFakeResticNode, FAKE_VOLUME } from "../../test/support/fake-restic.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { buildNodeDocument } from "../../test/support/local-volumes.ts";
import { inspectVolumesBeforeReset } from "../operations/reset-volumes.ts";
import { writeDataOrigin } from "../volume-backup/origin.ts";
import { bringBackDeletedData } from "./bring-back.ts";
import { VOLUME_RESTORE_UNIT, runVolumeRestoreJob } from "./operation.ts";
import { listRehearsalDirectories } from "./rehearsal-data.ts";

const KEPT = "/var/lib/volumes/.corium-deleted/0a1b2c3d/pvc-0_shop_db";

async function createNode() {
  const node = await createFakeResticNode();
  const { host, state, api } = node;
  host.put(`${KEPT}/rows`, "before the deletion");
  host.unitTable.set(VOLUME_RESTORE_UNIT, { ...activeFakeUnit, activeState: "inactive" });
  async function restore(body: object, query = "") {
    const json = { target: "shop/db", passwords: node.passwords(), ...body };
    const response = await api.call("POST", `/v1/volume-restore${query}`, { json });
    await runVolumeRestoreJob({ host, state, paths: nodePaths(), openBucket: openS3Bucket });
    return response.json;
  }
  const list = async () => (await api.call("GET", "/v1/volume-backup")).json as unknown as VolumeBackupAnswer;
  return { ...node, restore, list };
}

test("a node without backups brings deleted data back as its list says, and keeps what that replaces", async () => {
  const { host, state, restore, list } = await createNode();
  recordBaseline(state, JSON.stringify({ role: "single", volumes: {} }));
  const [, target, snapshot] =
    /volume restore NODE (\S+) --snapshot (\S+)/.exec(formatVolumeList(await list(), 0)) ?? [];
  expect(await restore({ target, snapshot })).toMatchObject({ reason: "volume-exists" });
  expect(JSON.stringify(await restore({ target }))).toContain("--snapshot 0a1b2c3d brings it back");
  await restore({ target, snapshot, overwrite: true });
  expect(state.operations.list()).toMatchObject([{ phase: "succeeded" }]);
  expect(host.text(`${FAKE_VOLUME}/rows`)).toBe("before the deletion");
  const { deleted = [] } = await list();
  expect(deleted.map(({ path }) => host.text(`${path}/rows`))).toEqual(["1"]);
});

test("deleted data is neither backed up nor restored by default, but the plan points to it", async () => {
  const { backUp, listSnapshots, restore } = await createNode();
  await backUp();
  expect(listSnapshots().map(({ paths }) => paths)).toEqual([[FAKE_VOLUME]]);
  expect(await restore({}, "?dryRun=true")).toMatchObject({
    items: [{ snapshot: { path: FAKE_VOLUME } }],
    warnings: [expect.stringContaining("--snapshot 0a1b2c3d")],
  });
});

test("fills a claim whose directory is missing, as after the restore of an older datastore", async () => {
  const { host, restore, list } = await createNode();
  const target = "/var/lib/volumes/pvc-0_shop_db";
  await restore({ target, snapshot: "0a1b2c3d" });
  expect([host.text(`${target}/rows`), (await list()).deleted]).toEqual(["before the deletion", undefined]);
});

test("leaves both where they were if the deleted data cannot be moved", async () => {
  const { host } = await createNode();
  const rename: typeof host.files.rename = async (from, to) =>
    from === KEPT ? fail("EIO", "I/O error") : host.files.rename(from, to);
  const [document, target] = [buildNodeDocument({ volumes: {} }), { name: "shop/db", path: FAKE_VOLUME }];
  const broken = { ...host, files: { ...host.files, rename } };
  expect((await bringBackDeletedData(broken, document, target, { source: KEPT, mayOverwrite: true })).ok).toBe(false);
  expect([host.text(`${FAKE_VOLUME}/rows`), host.text(`${KEPT}/rows`)]).toEqual(["1", "before the deletion"]);
});

test("the end of a rehearsal also erases a rehearsed volume whose claim was deleted", async () => {
  const { host } = await createNode();
  await writeDataOrigin(host, "/var/lib/volumes/pvc-0_shop_db", { by: "rehearsal" });
  const [found] = await listRehearsalDirectories(host, buildNodeDocument({ volumes: {} }), {});
  expect(found?.deletes).toContain("/var/lib/volumes/.corium-deleted/0a1b2c3d");
});

test("the plan of a reset says whether deleted data stays, and needs no copy of it", async () => {
  const { host } = await createNode();
  const volumes = await inspectVolumesBeforeReset(host, buildNodeDocument({ volumes: {} }), []);
  const plan = (isWipingVolumes: boolean) =>
    planVolumesAfterReset(volumes, {
      isWipingVolumes,
      isWipingDisks: false,
      isFormattingSystem: false,
      isClone: false,
    });
  expect(plan(false).kept.join()).toContain(`the deleted claim shop/db, in ${KEPT}`);
  expect(plan(true).erased.join()).toContain(`the deleted claim shop/db, in ${KEPT}`);
  expect(plan(true).erasedVolumes.map(({ path }) => path)).toEqual([FAKE_VOLUME]);
});
