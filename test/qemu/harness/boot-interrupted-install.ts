/** Boots the installer again on a disk whose installation was interrupted by a power loss, and lets it finish. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { readImageBytes } from "./disk.ts";
import type { FinishedInstallDisk } from "./power-loss-install.ts";
import { checkInterruptedInstall, readFinishedInstallDisk } from "./power-loss-install.ts";
import { prepareDirectLiveBoot, type TestImage } from "./image.ts";
import { type GptPartition, readGpt } from "./gpt.ts";
import { ReplayedImage } from "./replayed-image.ts";
import { INSTALL_DOCUMENT } from "./installed.ts";
import { withVm } from "../../../sandbox/qemu/vm.ts";
import type { PowerLossPoint, WriteLog } from "./write-log.ts";

export interface InterruptedInstallBoot {
  readonly image: TestImage;
  readonly log: WriteLog;
  readonly cut: PowerLossPoint;
  readonly sizeBytes: number;
  readonly finished: FinishedInstallDisk;
  readonly directory: string;
}

/**
 * Runs the installer until it reboots, then expects the same partition names and UUIDs as without the power loss. If
 * nothing had been written yet, there was nothing to resume: names and offsets are the same, but the UUIDs are new.
 */
export async function bootInterruptedInstall({
  image,
  log,
  cut,
  sizeBytes,
  finished,
  directory,
}: InterruptedInstallBoot): Promise<void> {
  const replayed = new ReplayedImage(log);
  replayed.cutAt(cut);
  const view = replayed.view(0, sizeBytes);
  const { found } = await checkInterruptedInstall(view, finished, directory);
  const path = view.extract(join(directory, `cut-${cut.at}.raw`));
  const disks = [{ serial: "system", path }];
  const live = prepareDirectLiveBoot(image, { document: INSTALL_DOCUMENT });
  await withVm({ name: `cut-${cut.at}`, memoryMiB: 1536, disks, isRebootExit: true, ...live }, async (vm) => {
    await vm.console.expect(/reboot: Restarting system/, 900_000);
    await vm.waitExit(120_000);
  });
  const table = readGpt((offset, length) => readImageBytes(path, offset, length), sizeBytes);
  const serializeTable = (partitions: readonly GptPartition[] | undefined): string =>
    JSON.stringify(found === "blank" ? partitions?.map((each) => ({ ...each, partUuid: "new" })) : partitions);
  const expected = readFinishedInstallDisk(finished.view).partitions;
  const doTablesMatch = JSON.stringify(table.primary) === JSON.stringify(table.backup);
  if (!doTablesMatch || serializeTable(table.primary) !== serializeTable(expected))
    throw new Error(
      `cut at ${cut.at} (${found}): the table is ${JSON.stringify(table)} instead of ${JSON.stringify(expected)}`,
    );
  rmSync(path);
}
