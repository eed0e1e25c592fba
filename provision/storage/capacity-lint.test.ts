import { expect, test } from "bun:test";
import type { DiskInventory } from "../../lib/core/disk.ts";
import {
  createSequentialUuidGenerator,
  getRecordedInventory,
  makeRaid1Spec,
  makeDiskSpec,
  makeStorageDocument,
} from "../../test/machines/machines.ts";
import { maxArrayCapacityBytes } from "./capacity-lint.ts";
import { planStorage } from "./plan.ts";

const MIB = 1024 ** 2;
const pairOf = (sizeBytes: number): DiskInventory => {
  const pair = getRecordedInventory("blank-pair");
  return { ...pair, disks: pair.disks.map((disk) => (disk.isSystemDisk ? disk : { ...disk, sizeBytes })) };
};
const findingsFor = (sizeBytes: number, parts: Parameters<typeof makeStorageDocument>[0]): string[] =>
  planStorage({
    document: makeStorageDocument(parts),
    inventory: pairOf(sizeBytes),
    owned: [],
    intents: [],
    uuid: createSequentialUuidGenerator(),
  }).findings.map(
    ({ severity, code, path, message }) => `${severity} ${code} ${path}: ${message.replace(/ \(.*?\)/, "")}`,
  );

test("refuses a disk that is too small for XFS", () => {
  const xfs = { disks: [makeDiskSpec({ filesystem: "xfs", wipe: true })] };
  expect(findingsFor(300 * MIB, xfs)).toEqual([]);
  expect(findingsFor(299 * MIB, xfs)).toEqual([
    "error disk-too-small disks[0].device: disk /dev/vdb has 313524224 bytes, but xfs needs at least 314572800",
  ]);
  expect(findingsFor(2 * MIB, { disks: [makeDiskSpec()] })).toEqual([]);
});

test("refuses an array that would be too small for its filesystem", () => {
  expect(findingsFor(300 * MIB, { raid: [makeRaid1Spec({ filesystem: "xfs" })] })).toEqual([
    "error disk-too-small raid[0].devices: array data will have 313524224 bytes, but xfs needs at least 314572800",
  ]);
  expect(findingsFor(300 * MIB, { raid: [makeRaid1Spec({ level: 0, filesystem: "xfs" })] })).toEqual([]);
  const { mountPoint: _, ...unmountedArray } = makeRaid1Spec({ filesystem: "none" });
  expect(findingsFor(MIB, { raid: [unmountedArray] })).toEqual([
    "error disk-too-small raid[0].devices: array data will have 0 bytes, which leaves no usable space",
  ]);
});

test("refuses a volume whose LUKS header would take all the space", () => {
  const vault = { name: "vault", unlock: "passphrase", passphrase: "x", filesystem: "ext4", wipe: true } as const;
  expect(findingsFor(16 * MIB, { luks: [{ ...vault, device: { serial: "A" } }] })).toEqual([
    "error disk-too-small luks[0].device: volume vault will have 0 bytes, but ext4 needs at least 1048576",
  ]);
  expect(findingsFor(17 * MIB, { luks: [{ ...vault, device: { serial: "A" } }] })).toEqual([]);
  const { mountPoint: _, ...unmountedArray } = makeRaid1Spec({ filesystem: "none" });
  expect(findingsFor(17 * MIB, { raid: [unmountedArray], luks: [{ ...vault, device: "/dev/md/data" }] })).toEqual([
    "error disk-too-small luks[0].device: volume vault will have 0 bytes, but ext4 needs at least 1048576",
  ]);
});

test("computes an array's maximum capacity for each RAID level", () => {
  const members = [5, 3, 3, 4].map((mib) => ({ sizeBytes: mib * MIB }));
  expect(([0, 1, 5, 6, 10] as const).map((level) => maxArrayCapacityBytes(level, members) / MIB)).toEqual([
    11, 2, 6, 4, 4,
  ]);
});
