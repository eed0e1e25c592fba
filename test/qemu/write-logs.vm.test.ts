// budget: 4800 s
/**
 * Tests power loss on disks with a volatile cache. Every disk write of an installation and of the first boot is logged.
 * Each power-loss point keeps the writes up to a flush and a random subset of the later ones. Hundreds of points are
 * checked without a VM, and one is booted (three more in power-cuts.vm.test.ts).
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseDocument } from "../../config/load.ts";
import { testSeed } from "../support/seed.ts";
import { bootInterruptedInstall } from "./harness/boot-interrupted-install.ts";
import { recordFirstBootWrites } from "./harness/logged-first-boot.ts";
import {
  checkInterruptedInstall,
  extractInstalledBootEnv,
  readFinishedInstallDisk,
  hasGrubSignature,
} from "./harness/power-loss-install.ts";
import { checkInterruptedProvision } from "./harness/power-loss-provision.ts";
import { MIRRORED_NODE_DOCUMENT } from "./harness/documents.ts";
import { getTestImage } from "./harness/image.ts";
import { getInstallationWriteLogs } from "./harness/installed.ts";
import { choosePowerLossPoints, createGptWritePredicate, ReplayedImage } from "./harness/replayed-image.ts";
import { readWriteLog } from "./harness/write-log.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const SEED = testSeed(20261130);
const CUTS = 300;

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-power-"));
afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});

const { log: path, bystanderLog, sizeBytes } = await getInstallationWriteLogs(image);
const installLog = readWriteLog(path);
const finalImage = new ReplayedImage(installLog);
finalImage.finish();
const finished = readFinishedInstallDisk(finalImage.view(0, sizeBytes));
const installCuts = choosePowerLossPoints(installLog, {
  count: CUTS,
  seed: SEED,
  isCritical: createGptWritePredicate(sizeBytes),
});
const checkInstall = async (ignoredFlushes = 0, limit = 4) => {
  const replayed = new ReplayedImage(installLog);
  const results = [];
  for (const cut of installCuts) {
    replayed.cutAt({ ...cut, ignoredFlushes });
    results.push({
      cut,
      ...(await checkInterruptedInstall(replayed.view(0, sizeBytes), finished, join(directory, "cut"))),
    });
    if (results.filter(({ problems }) => problems.length > 0).length >= limit) break;
  }
  return results;
};

describe("an installation", () => {
  test("leaves the disk blank, resumable as the same installation, or fully installed after any power loss", async () => {
    const results = await checkInstall();
    expect(results.filter(({ problems }) => problems.length > 0)).toEqual([]);
    const found = results.map((each) => each.found);
    expect(new Set(found)).toEqual(new Set(["blank", "begun", "installed"]));
    expect(found.length).toBeGreaterThan(CUTS);
    // The installer rebooted the machine, so everything it reported as done must be durable.
    expect(found.at(-1)).toBe("installed");
  }, 1_800_000);

  test("fails the check on a disk that ignores its last flushes, which shows that the check works", async () => {
    const results = await checkInstall(12, 1);
    expect(results.filter(({ problems }) => problems.length > 0).length).toBeGreaterThan(0);
  }, 1_800_000);

  test("writes to no other disk", () =>
    expect(statSync(bystanderLog).size === 0 || readWriteLog(bystanderLog).entries.length === 0).toBe(true));

  test("resumes without new consent after a power loss that leaves the boot environment file empty", async () => {
    const replayed = new ReplayedImage(installLog);
    const cut = installCuts.find((each) => {
      if (each.at < installLog.entries.length / 2) return false;
      replayed.cutAt(each);
      const environment = extractInstalledBootEnv(replayed.view(0, sizeBytes), finished, join(directory, "cut"));
      return environment !== undefined && !hasGrubSignature(environment);
    });
    // Logs vary between installations, so no point may hit that moment. A late point is used in that case.
    const chosen = cut ?? installCuts.find(({ at }) => at > installLog.entries.length * 0.6);
    if (chosen === undefined) throw new Error("no cut");
    process.stdout.write(
      `cut after entry ${chosen.at}${cut === undefined ? "" : ", the boot environment without content"}\n`,
    );
    await bootInterruptedInstall({ image, log: installLog, cut: chosen, sizeBytes, finished, directory });
  }, 1_800_000);
});

describe("the storage of a first boot", () => {
  test("resumes with the same UUIDs after any power loss, and fails the check if flushes are ignored", async () => {
    const logged = await recordFirstBootWrites(image, directory);
    const log = readWriteLog(logged.log);
    const bystander = logged.disks.at(-1);
    const touched = log.entries.filter(
      ({ sector, sectors }) => sectors > 0 && (sector + sectors) * log.sectorBytes > (bystander?.offsetBytes ?? 0),
    );
    expect(touched).toEqual([]);
    const parsed = parseDocument(MIRRORED_NODE_DOCUMENT, { nowMs: Date.now() });
    if (parsed.document === undefined) throw new Error("the document is refused");
    const { document } = parsed;
    const cuts = choosePowerLossPoints(log, { count: CUTS, seed: SEED });
    const check = async (ignoredFlushes: number, limit: number) => {
      const replayed = new ReplayedImage(log, logged.base);
      const results = [];
      for (const cut of cuts) {
        replayed.cutAt({ ...cut, ignoredFlushes });
        const views = logged.disks.map((disk) => ({
          serial: disk.serial,
          view: replayed.view(disk.offsetBytes, disk.sizeBytes),
        }));
        const [system, ...data] = views;
        if (system === undefined) throw new Error("no system disk");
        const result = await checkInterruptedProvision({ system: system.view, data }, document, join(directory, "cut"));
        results.push({ cut, ...result });
        if (results.filter(({ problems }) => problems.length > 0).length >= limit) break;
      }
      return results;
    };
    const results = await check(0, 4);
    expect(results.filter(({ problems }) => problems.length > 0)).toEqual([]);
    expect(results).toHaveLength(cuts.length);
    const steps = results.map((each) => each.steps.join(" "));
    process.stdout.write(
      `${cuts.length} cuts of ${log.entries.length} writes: ${JSON.stringify([...new Set(steps)])}\n`,
    );
    expect(new Set(steps).size).toBeGreaterThan(1);
    const control = await check(200, 1);
    expect(control.some(({ problems }) => problems.length > 0)).toBe(true);
  }, 3_000_000);
});
