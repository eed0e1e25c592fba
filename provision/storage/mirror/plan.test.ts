import { expect, test } from "bun:test";
import { minimumDiskSizeBytes, SYSTEM_PARTITIONS, getPartitionByRole } from "../../../boot/layout.ts";
import type { Disk, DiskInventory } from "../../../lib/core/disk.ts";
import {
  MIRROR_DISK_BYTES,
  TEST_INSTALLATION_ID,
  mirrorDiskLayout,
  blankMirrorDisk,
  installedMirrorDisk,
} from "../../../test/support/mirror-disks.ts";
import { UNFINISHED_STATE_PARTITION_NAME } from "../../install/table.ts";
import type { SystemDiskReplacementInput } from "./plan.ts";
import { planSystemDiskReplacement } from "./plan.ts";

const MIB = 1024 ** 2;
const survivor = installedMirrorDisk("a");
const inventory = (...disks: Disk[]): DiskInventory => ({ disks, arrays: [], unknown: [] });
const plan = (replacement: Disk, more: Partial<SystemDiskReplacementInput> = {}) =>
  planSystemDiskReplacement({
    inventory: inventory(survivor, replacement),
    installation: TEST_INSTALLATION_ID,
    survivor,
    replacement,
    isWipeAllowed: false,
    path: "new",
    prefix: "mirror:replace:1",
    ...more,
  });
const codes = (...args: Parameters<typeof plan>): string[] => plan(...args).findings.map(({ code }) => code);
const layoutOf = (...args: Parameters<typeof plan>) => {
  const step = plan(...args).steps.find(({ kind }) => kind === "install:partition");
  if (step?.kind !== "install:partition") throw new Error("no partition step");
  return step.layout;
};

test("partitions a blank disk like the surviving one, with its own UUIDs, and adds it to every array", () => {
  const { steps, findings } = plan(blankMirrorDisk("c"));
  expect(findings).toEqual([]);
  expect(steps.map((step) => step.id)).toEqual(
    ["partition", "join", "rebuild"].map((step) => `mirror:replace:1:${step}`),
  );
  const newLayout = layoutOf(blankMirrorDisk("c"));
  const extents = (diskLayout: typeof mirrorDiskLayout) =>
    diskLayout.partitions.map(({ startBytes, sizeBytes }) => [startBytes, sizeBytes]);
  expect(extents(newLayout)).toEqual(extents(mirrorDiskLayout));
  const join = steps.find((step) => step.kind === "mirror:join");
  expect(join?.kind === "mirror:join" && join.members.map(({ partUuid }) => partUuid)).toEqual(
    newLayout.partitions.slice(2).map(({ partUuid }) => partUuid),
  );
  const others = [mirrorDiskLayout, layoutOf(blankMirrorDisk("d"))].flatMap(({ partitions }) =>
    partitions.map(({ partUuid }) => partUuid),
  );
  expect(newLayout.partitions.filter(({ partUuid }) => others.includes(partUuid))).toEqual([]);
});

test("resumes with the same UUIDs after a power loss and needs no consent", () => {
  const firstLayout = layoutOf(blankMirrorDisk("c"));
  const partlyPrepared = blankMirrorDisk("c", {
    partitions: SYSTEM_PARTITIONS.map(({ role, number, name }) => ({
      path: `/dev/c${number}`,
      number,
      sizeBytes: MIB,
      partUuid: getPartitionByRole(firstLayout, role).partUuid,
      label: role === "state" ? UNFINISHED_STATE_PARTITION_NAME : name,
    })),
    signatures: [{ type: "gpt", device: "/dev/c", where: "the whole disk at 0x200" }],
  });
  expect(codes(partlyPrepared)).toEqual([]);
  expect(layoutOf(partlyPrepared)).toEqual(firstLayout);
  expect(plan(partlyPrepared).steps.map((step) => step.kind)).not.toContain("disk:wipe");
});

test("refuses a disk that holds data, is too small or has a different sector size", () => {
  const used = blankMirrorDisk("c", {
    signatures: [{ type: "ext4", device: "/dev/c", where: "the whole disk at 0x438" }],
  });
  expect(codes(used)).toEqual(["holds-data"]);
  expect(plan(used, { isWipeAllowed: true }).steps[0]).toMatchObject({
    id: "mirror:replace:1:wipe",
    destroys: [used.identity],
  });
  expect(codes(blankMirrorDisk("c", { sizeBytes: MIRROR_DISK_BYTES - 2 * MIB }))).toEqual(["disk-too-small"]);
  expect(codes(blankMirrorDisk("c", { sizeBytes: minimumDiskSizeBytes(300 * MIB, 512) }))).toEqual(["disk-too-small"]);
  expect(codes(blankMirrorDisk("c", { logicalSectorBytes: 4096 }))).toEqual(["sector-size"]);
});
