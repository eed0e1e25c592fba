// budget: 2400 s
/**
 * Boots the installer again on a disk whose installation lost power, once for each way in which the installer can find
 * that disk. write-logs.vm.test.ts checks hundreds of power losses without a VM, and boots one in the last step.
 */
import { afterAll, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testSeed } from "../support/seed.ts";
import { bootInterruptedInstall } from "./harness/boot-interrupted-install.ts";
import { type GptTables, readGpt } from "./harness/gpt.ts";
import { readFinishedInstallDisk } from "./harness/power-loss-install.ts";
import { getTestImage } from "./harness/image.ts";
import { getInstallationWriteLogs } from "./harness/installed.ts";
import { choosePowerLossPoints, createGptWritePredicate, ReplayedImage } from "./harness/replayed-image.ts";
import { readWriteLog } from "./harness/write-log.ts";

const SEED = testSeed(20261130);

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-cut-boots-"));
afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});
const { log: path, sizeBytes } = await getInstallationWriteLogs(image);
const log = readWriteLog(path);
const finalImage = new ReplayedImage(log);
finalImage.finish();
const finished = readFinishedInstallDisk(finalImage.view(0, sizeBytes));

/** Returns the latest power loss, before the partition table is complete, that leaves the table in the wanted state. */
function findCutInTable(isWanted: (table: GptTables) => boolean) {
  const replayed = new ReplayedImage(log);
  const isCritical = createGptWritePredicate(sizeBytes);
  const cuts = choosePowerLossPoints(log, { count: 0, seed: SEED, isCritical }).filter((cut) => {
    replayed.cutAt(cut);
    const table = readGpt(replayed.view(0, sizeBytes).read, sizeBytes);
    return !table.hasMbr && isWanted(table);
  });
  return cuts.at(-1);
}

const CUTS = {
  "the install marker but no table": findCutInTable(({ backup }) => backup === undefined),
  "a table without its protective MBR": findCutInTable(({ backup }) => backup !== undefined),
  "a complete table and half of the writes": { at: Math.floor(log.entries.length / 2), seed: SEED },
};

for (const [state, cut] of Object.entries(CUTS)) {
  test(`the installation finishes without new consent after a power loss that leaves ${state}`, async () => {
    if (cut === undefined) throw new Error(`no power loss leaves ${state}`);
    await bootInterruptedInstall({ image, log, cut, sizeBytes, finished, directory });
  }, 1_200_000);
}
