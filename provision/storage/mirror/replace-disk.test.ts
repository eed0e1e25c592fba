import { expect, test } from "bun:test";
import { encodeBootEnv, createInitialBootEnv } from "../../../boot/bootenv.ts";
import {
  getSystemArrayName,
  deriveSystemArrayUuid,
  MIRRORED_PARTITION_ROLES,
  derivePartitionUuids,
} from "../../../boot/uuids.ts";
import type { StepContext } from "../../../lib/core/step.ts";
import { MIRROR_INSTALLATION_ID } from "../../../test/support/fake-disks/system-disks.ts";
import { fakeMirror } from "../../../test/support/fake-mirror.ts";
import { STATE_PARTITION_NAME, UNFINISHED_STATE_PARTITION_NAME } from "../../install/table.ts";
import { systemDiskReplacementExecutors } from "./replace-disk.ts";
import type { MirrorJoinStep, MirrorRebuildStep } from "./model.ts";

const NEW_DISK_ID = "fedcba9876543210fedcba9876543210";
const device = { path: "/dev/vdc", identity: { serial: "new", sizeBytes: 1 } };
const joinStep: MirrorJoinStep = {
  kind: "mirror:join",
  id: "mirror:join",
  title: "",
  device,
  members: MIRRORED_PARTITION_ROLES.map((role) => ({
    name: getSystemArrayName(role),
    arrayUuid: deriveSystemArrayUuid(MIRROR_INSTALLATION_ID, role),
    partUuid: derivePartitionUuids(NEW_DISK_ID)[role],
  })),
};
const rebuildStep: MirrorRebuildStep = {
  kind: "mirror:rebuild",
  id: "mirror:rebuild",
  title: "",
  device,
  installation: MIRROR_INSTALLATION_ID,
};

/** Creates a mirror whose second disk is gone and whose replacement is already partitioned. */
function createMachine() {
  const mirror = fakeMirror(new TextDecoder().decode(encodeBootEnv(createInitialBootEnv(MIRROR_INSTALLATION_ID))));
  const [, second] = mirror.disks;
  second.replace("vdc", NEW_DISK_ID, UNFINISHED_STATE_PARTITION_NAME);
  mirror.show();
  const said: string[] = [];
  const context: StepContext = { host: mirror.host, secrets: new Map(), report: (message) => said.push(message) };
  return { ...mirror, second, said, context };
}

const { "mirror:join": join, "mirror:rebuild": rebuild } = systemDiskReplacementExecutors;

test("passes arrays to mdadm by kernel name, because it ignores long md-uuid paths", async () => {
  const { host, context } = createMachine();
  await join.run(joinStep, context);
  const modifyingCalls = host.calls.filter((call) => /mdadm .*(--add|--readwrite|--remove)/.test(call));
  expect(modifyingCalls.length).toBeGreaterThan(0);
  expect(
    modifyingCalls.filter((call) => !/mdadm \/dev\/md12\d --|mdadm --readwrite \/dev\/md12\d$/.test(call)),
  ).toEqual([]);
});

test("adds a blank disk to every array and makes it bootable after the rebuild", async () => {
  const { host, context, second, show, said } = createMachine();
  expect(await join.check(joinStep, context)).toEqual({ ok: true, value: "todo" });
  expect(await join.run(joinStep, context)).toEqual({ ok: true, value: undefined });
  expect(await join.check(joinStep, context)).toEqual({ ok: true, value: "done" });
  show();
  expect(await rebuild.check(rebuildStep, context)).toEqual({ ok: true, value: "todo" });
  const waiting = rebuild.run(rebuildStep, context);
  await host.clock.sleep(20_000);
  expect(said).toContain("copying the system to /dev/vdc");
  expect(second.core).toBe("");
  second.state = "in_sync";
  show();
  expect(await waiting).toEqual({ ok: true, value: undefined });
  expect([second.code, second.core]).toEqual(["boot code", "core"]);
  expect(await rebuild.check(rebuildStep, context)).toEqual({ ok: true, value: "done" });
});

test("renames the state partition on resume if power was lost after the disk joined the last array", async () => {
  const { host, context, second } = createMachine();
  second.state = "spare";
  expect(await join.check(joinStep, context)).toEqual({ ok: true, value: "todo" });
  expect(await join.run(joinStep, context)).toEqual({ ok: true, value: undefined });
  expect(second.stateLabel).toBe(STATE_PARTITION_NAME);
  expect(await join.check(joinStep, context)).toEqual({ ok: true, value: "done" });
  expect(host.calls.filter((call) => /--add|--zero-superblock/.test(call))).toEqual([]);
});

test("stops waiting with an error if the new disk is ejected during the rebuild", async () => {
  const { context, second, show } = createMachine();
  await join.run(joinStep, context);
  second.state = "out";
  show();
  const failed = await rebuild.run(rebuildStep, context);
  expect(failed).toMatchObject({ ok: false, error: { code: "member-failed" } });
  expect(second.core).toBe("");
});

test("sets a missing active flag on the new disk, and requires none on the old disk", async () => {
  const { context, disks, second, show } = createMachine();
  await join.run(joinStep, context);
  second.state = "in_sync";
  show();
  await rebuild.run(rebuildStep, context);
  second.hasActiveFlag = false;
  expect(await rebuild.check(rebuildStep, context)).toEqual({ ok: true, value: "todo" });
  expect(await rebuild.run(rebuildStep, context)).toEqual({ ok: true, value: undefined });
  expect(disks.map(({ hasActiveFlag }) => hasActiveFlag)).toEqual([false, true]);
  expect(await rebuild.check(rebuildStep, context)).toEqual({ ok: true, value: "done" });
});
