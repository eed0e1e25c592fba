/**
 * Tests that a partly unreadable disk is never mistaken for a blank one. The tools and read errors are real, and every
 * byte is compared.
 */
import { createHash } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { parseArrayDataOffset } from "../../disks/examine.ts";
import { probeDiskSignatures } from "../../disks/probe.ts";
import { checkDiskUsability } from "../../disks/select.ts";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import { createSequentialUuidGenerator, makeDiskSpec, makeStorageDocument } from "../machines/machines.ts";
import { diskContentFixtures } from "./contents.ts";
import { attachFaultyLoopDevice, faultyDeviceSkipReason } from "./faulty-device.ts";
import type { LoopDevice } from "./loop-device.ts";
import { attachLoopDevice, runOrThrow } from "./loop-device.ts";
import { readInventoryOfLoopPaths } from "./own-inventory.ts";

const reason = faultyDeviceSkipReason("mkfs.ext4", "mdadm");
if (reason !== undefined) process.stderr.write(`skipped test/loop/unreadable: ${reason}\n`);

// Real tools on real devices are slow on a busy machine, which says nothing about the code.
setDefaultTimeout(120_000);

const SIZE_MIB = 64;
const LAST_SECTOR = SIZE_MIB * 2048 - 1;
const host = createRealHost();
const attached: LoopDevice[] = [];
afterEach(() => {
  for (const device of attached.splice(0).toReversed()) device.detach();
});

interface Faulty {
  readonly device: LoopDevice;
  /** Returns the digest of the backing file, bypassing the injected errors. */
  readonly digest: () => string;
}

async function createFaultyDisk(fill: (path: string) => void, sectors: readonly number[]): Promise<Faulty> {
  const medium = attachLoopDevice(SIZE_MIB);
  attached.push(medium);
  fill(medium.path);
  runOrThrow("sync", medium.path);
  runOrThrow("losetup", "-d", medium.path);
  // Only remove the file on cleanup, because another test may have the loop device number by then.
  attached.splice(-1, 1, { ...medium, detach: () => rmSync(medium.file) });
  const device = await attachFaultyLoopDevice(medium.file, sectors);
  attached.push(device);
  return { device, digest: () => createHash("sha256").update(readFileSync(medium.file)).digest("hex") };
}

/** Loop devices have no serial number, so their path is used instead. */
async function inventory(path: string): Promise<{ readonly machine: DiskInventory; readonly disk: Disk }> {
  const read = await readInventoryOfLoopPaths(host, { mode: "disk" }, [path]);
  if (!read.ok) throw new Error(formatError(read.error));
  const disks = read.value.disks.map((each): Disk => ({ ...each, identity: { ...each.identity, serial: each.path } }));
  const [disk] = disks;
  if (disk === undefined) throw new Error(`${path} is not in the inventory`);
  return { machine: { ...read.value, disks }, disk };
}

const ext4 = (path: string): void => void runOrThrow("mkfs.ext4", "-q", "-F", path);

/** Writes an NTFS boot sector that points to a master file table in the middle of the disk, at sector 65536. */
function ntfs(path: string): void {
  const boot = new Uint8Array(512);
  const view = new DataView(boot.buffer);
  boot.set(new TextEncoder().encode("\xebR\x90NTFS    ".replace(/[^\x20-\x7f]/g, " ")), 0);
  view.setUint16(11, 512, true);
  boot[13] = 8;
  boot[21] = 0xf8;
  view.setBigUint64(40, BigInt(LAST_SECTOR), true);
  view.setBigUint64(48, 8192n, true);
  view.setBigUint64(56, 2n, true);
  boot[64] = 0xf6;
  boot[68] = 1;
  view.setUint16(510, 0xaa55, true);
  Bun.spawnSync(["dd", `of=${path}`, "conv=notrunc"], { stdin: boot });
}

/** The offset of the filesystem on a mirror member, just after the first MiB. */
const DATA_START = 1024 * 1024;
function member(path: string): void {
  diskContentFixtures["a member of an md 1.2 array"]?.make({ path } as LoopDevice, SIZE_MIB * 1024 * 1024);
  expect(parseArrayDataOffset(runOrThrow("mdadm", "--examine", path))).toBe(DATA_START);
  runOrThrow("mkfs.ext4", "-q", "-F", "-E", `offset=${DATA_START}`, path, "16M");
}

describe.skipIf(reason !== undefined)("a disk with an unreadable sector", () => {
  test.each([
    ["where its superblock is", ext4, 2, "failed to read the first MiB of the device: Input/output error"],
    [
      "in the first MiB, where no tool looks",
      ext4,
      1900,
      "failed to read the first MiB of the device: Input/output error",
    ],
    ["at its very end", ext4, LAST_SECTOR, "failed to read the last MiB of the device: Input/output error"],
    [
      "where the filesystem of its array is",
      member,
      DATA_START / 512 + 2,
      "in the RAID array on this device, the scan for existing data",
    ],
    ["in the middle, where a superblock points to", ntfs, 65_536, "did not complete: Input/output error"],
  ])(
    "%s is not treated as blank: it is refused with the reason and left unchanged",
    async (_, fill, sector, expectedReason) => {
      const { device, digest } = await createFaultyDisk(fill, [sector]);
      const before = digest();
      const { machine, disk } = await inventory(device.path);
      expect(checkDiskUsability(disk, machine)).toMatchObject({
        usable: false,
        reason: expect.stringContaining(expectedReason),
      });
      for (const wipe of [false, true]) {
        const document = makeStorageDocument({ disks: [makeDiskSpec({ device: device.path, wipe })] });
        const plan = planStorage({
          document,
          inventory: machine,
          owned: [],
          intents: [],
          uuid: createSequentialUuidGenerator(),
        });
        expect(plan.steps).toEqual([]);
        expect(plan.findings.find(({ code }) => code === "unreadable")?.message).toContain(`disk ${device.path} (`);
      }
      const step = { kind: "disk:wipe", id: "w", title: "wipe", device: { path: device.path }, destroys: [] } as const;
      const context = { host, secrets: new Map(), report: () => {} };
      const wipe = diskStepExecutors["disk:wipe"];
      expect(await wipe.check(step, context)).toMatchObject({ ok: false, error: { code: "unreadable" } });
      expect(await wipe.run(step, context)).toMatchObject({ ok: false, error: { code: "unreadable" } });
      expect(digest()).toBe(before);
    },
  );

  test("away from any signature can still be probed", async () => {
    const { device } = await createFaultyDisk(ext4, [70_000]);
    expect(await probeDiskSignatures(host, device.path)).toMatchObject({ ok: true, value: [{ type: "ext4" }] });
  });
});
