import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { checkInitrdContents, findMissingMicrocode } from "./initrd-content.ts";

const good = new Map(
  ["scripts/corium", "etc/corium/kept", "usr/sbin/dmsetup", "usr/sbin/e2fsck", "usr/sbin/blkid", "usr/sbin/mdadm"]
    .concat(["scripts/corium-disks", "scripts/corium-network"])
    .concat(["a/dm-verity.ko.xz", "a/dm-delay.ko.xz", "a/squashfs.ko.xz", "a/isofs.ko.xz", "a/raid1.ko.xz"])
    .map((path) => [path, 10] as const),
);
const conf = readFileSync(join(import.meta.dir, "initramfs/corium-mdadm.conf"), "utf8");

test("accepts a valid initramfs with our mdadm.conf", () => {
  expect(checkInitrdContents(good, conf)).toEqual([]);
});

test("rejects vendor rules that assemble devices, but accepts an empty file that masks one", () => {
  const rule = "usr/lib/udev/rules.d/64-md-raid-assembly.rules";
  expect(checkInitrdContents(new Map([...good, [rule, 812]]), conf)).toEqual([`${rule} must not be in the initramfs`]);
  expect(checkInitrdContents(new Map([...good, [`etc/${rule.slice(8)}`, 0]]), conf)).toEqual([]);
  for (const path of [
    "usr/lib/udev/rules.d/69-lvm.rules",
    "scripts/local-block/mdadm",
    "scripts/local-premount/resume",
    "scripts/local-top/iscsi",
    "usr/lib/udev/rules.d/55-scsi-sg3_id.rules",
    "usr/lib/udev/rules.d/60-multipath.rules",
  ]) {
    expect(checkInitrdContents(new Map([...good, [path, 1]]), conf).length).toBe(1);
  }
});

test("rejects a graphics driver, which would start without its firmware", () => {
  const driver = "usr/lib/modules/6.12/kernel/drivers/gpu/drm/i915/i915.ko.xz";
  expect(checkInitrdContents(new Map([...good, [driver, 1]]), conf)).toEqual([expect.stringContaining(driver)]);
});

test("rejects an mdadm.conf that lacks AUTO -all or lists the build machine's arrays", () => {
  expect(checkInitrdContents(good, "HOMEHOST <none>\n")).toEqual(["etc/mdadm/mdadm.conf does not contain AUTO -all"]);
  expect(checkInitrdContents(good, `${conf}ARRAY /dev/md0 UUID=1:2:3:4\n`).length).toBe(1);
});

test("finds microcode only in the leading uncompressed archives", () => {
  const pad = (text: string): string => text.padEnd(Math.ceil(text.length / 4) * 4, "\0");
  const hex = (value: number): string => value.toString(16).padStart(8, "0");
  const archive = (vendor: string, content = "patch"): string => {
    const name = `kernel/x86/microcode/${vendor}.bin\0`;
    const header = `070701${hex(0).repeat(6)}${hex(content.length)}${hex(0).repeat(4)}${hex(name.length)}${hex(0)}`;
    return (pad(header + name) + pad(content)).padEnd(512, "\0");
  };
  const findMissing = (...parts: string[]): string[] => findMissingMicrocode(Buffer.from(parts.join("")));
  expect(findMissing(archive("AuthenticAMD"), archive("GenuineIntel"), "zstd")).toEqual([]);
  expect(findMissing(archive("AuthenticAMD"), "zstd", archive("GenuineIntel"))).toEqual(["GenuineIntel"]);
  expect(findMissing(archive("AuthenticAMD", ""), archive("GenuineIntel"))).toEqual(["AuthenticAMD"]);
});
