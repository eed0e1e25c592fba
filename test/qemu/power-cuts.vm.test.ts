// budget: 2400 s
/** Interrupts one installation at ten power-loss points, and boots the installer again for each. */
import { afterAll, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testSeed } from "../support/seed.ts";
import { bootInterruptedInstall } from "./harness/boot-interrupted-install.ts";
import { readFinishedInstallDisk } from "./harness/power-loss-install.ts";
import { getTestImage } from "./harness/image.ts";
import { getInstallationWriteLogs } from "./harness/installed.ts";
import { choosePowerLossPoints, createGptWritePredicate, ReplayedImage } from "./harness/replayed-image.ts";
import { readWriteLog } from "./harness/write-log.ts";

const SEED = testSeed(20261130);
const CUTS = 10;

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

// About a third of the points are next to partition table writes, where they do the most harm. The others are random.
const nearTableWrites = choosePowerLossPoints(log, {
  count: 0,
  seed: SEED,
  isCritical: createGptWritePredicate(sizeBytes),
});
const anywhere = choosePowerLossPoints(log, { count: CUTS, seed: SEED + 1 });
const cuts = [...nearTableWrites.filter((_, index) => index % 3 === 1).slice(0, 4), ...anywhere].slice(0, CUTS);

test.each(cuts.map((cut) => [cut.at, cut] as const))(
  `power loss after entry %i of ${log.entries.length}: the same installation resumes without new consent`,
  (_, cut) => bootInterruptedInstall({ image, log, cut, sizeBytes, finished, directory }),
  1_000_000,
);
