import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { createInMemoryState } from "../../state/open.ts";
import { activeFakeUnit } from "../../test/stories/story-node.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { VOLUME_BACKUP_UNIT } from "../backup/volume-requests.ts";
import { createStageWatcher, recordStage } from "./stage-cleanup.ts";

test("starts the backup's unit once a stage that a power loss has left is visible, and not while the unit runs", async () => {
  const ports = { host: fakeHost(), state: createInMemoryState(), emit: () => undefined };
  let starts = 0;
  ports.host.unitTable.set(VOLUME_BACKUP_UNIT, { ...activeFakeUnit, activeState: "inactive" });
  ports.host.systemd.start = async () => ok(void (starts += 1));
  const watcher = createStageWatcher(ports);
  recordStage(ports, "/srv/data/db", true);
  await watcher.round();
  expect(starts).toBe(0);
  ports.host.put("/srv/data/.corium-stage/db/rows", "1");
  await watcher.round();
  expect(starts).toBe(1);
  ports.host.unitTable.set(VOLUME_BACKUP_UNIT, activeFakeUnit);
  await watcher.round();
  expect(starts).toBe(1);
});
