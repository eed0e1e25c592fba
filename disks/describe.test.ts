import { expect, test } from "bun:test";
import type { Signature } from "../lib/core/disk.ts";
import { describeDiskContent } from "./describe.ts";
import { formatSize } from "../lib/core/size.ts";
import { blankDisk } from "../test/support/disks.ts";

const blank = blankDisk("/dev/sda", { serial: "A", sizeBytes: 1 << 26 });
const signatureAt = (type: string, offset: number, more: Partial<Signature> = {}): Signature => ({
  type,
  device: "/dev/sda",
  where: `the whole disk at 0x${offset.toString(16)}`,
  ...more,
});

test("formats sizes in binary units with enough precision to tell disks apart", () => {
  const sizes = [999, 1536, 512 << 20, 500_107_862_016, 2_000_398_934_016];
  expect(sizes.map(formatSize)).toEqual(["999 B", "1.5 KiB", "512 MiB", "465.8 GiB", "1863.0 GiB"]);
});

test("collapses the 512 signatures of a ZFS pool member into one entry", () => {
  const uberblocks = Array.from({ length: 512 }, (_, index) => signatureAt("zfs_member", 0x3fc00 - index * 1024));
  expect(
    describeDiskContent({ ...blank, signatures: [signatureAt("ext4", 0x438, { label: "new" }), ...uberblocks] }),
  ).toBe('ext4 "new" on the whole disk at 0x438, zfs_member on the whole disk at 0x3fc00 and at 511 other offsets');
});

test("lists a pair of signatures in full, and keeps different labels and devices apart", () => {
  const signatures = [
    signatureAt("gpt", 0x200),
    signatureAt("gpt", 0xfffe00),
    signatureAt("vfat", 0, { device: "/dev/sda1", where: "partition 1 at 0x0" }),
    signatureAt("vfat", 0, { device: "/dev/sda2", where: "partition 2 at 0x0", label: "EFI" }),
  ];
  expect(describeDiskContent({ ...blank, signatures })).toBe(
    'gpt on the whole disk at 0x200, gpt on the whole disk at 0xfffe00, vfat on partition 1 at 0x0, vfat "EFI" on partition 2 at 0x0',
  );
});
