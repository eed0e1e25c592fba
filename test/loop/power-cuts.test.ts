/**
 * Tests an installation with the real tools on a disk with a volatile write cache. Each simulated power loss keeps the
 * writes up to a flush plus a random subset of the later ones. Hundreds of these states are inspected as the next boot
 * would, and some are resumed.
 */
// budget: 900 s
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getDiskInstallState } from "../../provision/install/ownership.ts";
import { checkInterruptedInstall, readFinishedInstallDisk } from "../qemu/harness/power-loss-install.ts";
import { choosePowerLossPoints, createGptWritePredicate, ReplayedImage } from "../qemu/harness/replayed-image.ts";
import { readWriteLog, type WriteLog } from "../qemu/harness/write-log.ts";
import { testSeed } from "../support/seed.ts";
import {
  simulateReboot,
  detachInstallDisks,
  removeFakeBootMedia,
  formatInstallError,
  installOnLoopDevices,
  readLoopInventory,
  createFakeBootMedia,
  MIB,
  INSTALL_DISK_SIZE_MIB,
} from "./install-rig.ts";
import { attachFileAsLoopDevice, loopTestSkipReason } from "./loop-device.ts";
import { attachLoggedLoopDevice, writeLogSkipReason } from "./logged-device.ts";

const reason =
  loopTestSkipReason("mkfs.ext4", "mkfs.vfat", "sfdisk", "partx", "cmp", "mount", "mcopy", "debugfs", "e2fsck") ??
  writeLogSkipReason();
if (reason !== undefined) process.stderr.write(`skipped test/loop: ${reason}\n`);

const SEED = testSeed(20261130);
const sizeBytes = INSTALL_DISK_SIZE_MIB * MIB;
const directory = mkdtempSync(join(tmpdir(), "corium-cuts-"));
beforeAll(createFakeBootMedia);
afterAll(removeFakeBootMedia);
afterAll(() => rmSync(directory, { recursive: true, force: true }));
afterEach(detachInstallDisks);

async function recordInstallation(): Promise<WriteLog> {
  const device = await attachLoggedLoopDevice(INSTALL_DISK_SIZE_MIB);
  try {
    expect(formatInstallError(await installOnLoopDevices([device]))).toBe("");
  } finally {
    device.detach();
  }
  await Bun.sleep(1_000);
  const log = readWriteLog(device.log);
  device.drop();
  return log;
}

describe.skipIf(reason !== undefined)(
  "an installation [needs root, loop devices, qemu-storage-daemon, /dev/fuse]",
  () => {
    test("after a power loss at any point, the disk is not refused or mistaken for complete, and the installation resumes", async () => {
      const log = await recordInstallation();
      const completeImage = new ReplayedImage(log);
      completeImage.finish();
      const finished = readFinishedInstallDisk(completeImage.view(0, sizeBytes));
      const cuts = choosePowerLossPoints(log, {
        count: 300,
        seed: SEED,
        isCritical: createGptWritePredicate(sizeBytes),
      });
      // FAT is not checked, because the rig writes it with mtools, in an order that no kernel would use.
      const check = async (ignoredFlushes: number, limit: number) => {
        const image = new ReplayedImage(log);
        const results = [];
        for (const cut of cuts) {
          image.cutAt({ ...cut, ignoredFlushes });
          const cutDirectory = join(directory, "cut");
          results.push({
            cut,
            ...(await checkInterruptedInstall(image.view(0, sizeBytes), finished, cutDirectory, { hasFat: false })),
          });
          if (results.filter(({ problems }) => problems.length > 0).length >= limit) break;
        }
        return results;
      };
      const results = await check(0, 4);
      expect(results.filter(({ problems }) => problems.length > 0)).toEqual([]);
      expect(new Set(results.map(({ found }) => found))).toEqual(new Set(["blank", "begun", "installed"]));
      expect(results.at(-1)?.found).toBe("installed");
      // As a control, the check must catch a disk that ignores flushes.
      expect((await check(12, 1)).some(({ problems }) => problems.length > 0)).toBe(true);

      const partial = results.filter(({ found }) => found === "begun");
      const stride = Math.ceil(partial.length / 6);
      const image = new ReplayedImage(log);
      for (const { cut } of partial.filter((_, index) => index % stride === 0)) {
        image.cutAt(cut);
        const device = attachFileAsLoopDevice(image.view(0, sizeBytes).extract(join(directory, "disk.raw")));
        try {
          simulateReboot([device]);
          const run = await installOnLoopDevices([device]);
          const refusals = run.plan.findings.filter(({ severity }) => severity === "error");
          expect({ cut, refusals, error: formatInstallError(run) }).toEqual({ cut, refusals: [], error: "" });
          const inventory = await readLoopInventory([device]);
          expect(inventory.ok && inventory.value.disks.map(getDiskInstallState)).toEqual(["installed"]);
        } finally {
          device.detach();
        }
      }
    }, 850_000);
  },
);
