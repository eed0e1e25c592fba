/** Inspects and writes the boot loader on the disks of a running node. The caller must hold the ESP lock. */
import {
  type BootloaderSource,
  listChangedEfiFiles,
  readEfiVersions,
  replaceEfiDirectory,
} from "../../../boot/efi-directory.ts";
import { BIOS_PARTITION_BYTES, PARTITION_ALIGNMENT_BYTES } from "../../../boot/layout.ts";
import type { BootloaderVersions } from "../../../boot/loader-versions.ts";
import type { MirrorDisk } from "../../../boot/mirror/model.ts";
import { getBiosBootPath, getEspPath } from "../../../boot/mirror/parse.ts";
import { readSystemMirror } from "../../../boot/mirror/read.ts";
import { syncDeviceArgv } from "../../../disks/argv.ts";
import { runOrFail } from "../../../disks/tool.ts";
import { withTemporaryMount } from "../../../disks/with-mount.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { BootFacts } from "../../../lib/core/paths.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { type BiosBootTarget, hasBootCode, refreshBootCode } from "../../../provision/install/write-loader.ts";

export interface DiskBootloader {
  readonly disk: MirrorDisk;
  readonly versions: BootloaderVersions | undefined;
  /** The names of the root image's files that differ on the ESP. */
  readonly changedEfiFiles: readonly string[];
  readonly isCurrent: boolean;
}

const toBiosTarget = (disk: MirrorDisk): BiosBootTarget => ({
  device: { path: disk.path },
  biosPath: getBiosBootPath(disk),
  // The BIOS boot partition is the first partition of the layout.
  biosStartBytes: PARTITION_ALIGNMENT_BYTES,
  biosSizeBytes: BIOS_PARTITION_BYTES,
});

/** A mirror disk that is not in sync is left out. The mirror watch copies the boot loader to it later. */
async function listSystemDisks(host: Host, boot: BootFacts): Promise<Result<readonly MirrorDisk[], AppError>> {
  const found = await readSystemMirror(host, boot.installation ?? "");
  if (!found.ok) return found;
  const isMirrored = boot.isMirrored === true;
  const disks = found.value.disks.filter((disk) =>
    isMirrored ? disk.isInSync : disk.espPartUuid === boot.partUuids?.esp,
  );
  if (disks.length === 0) return fail("loader", "no complete system disk was found");
  if (isMirrored || disks.length === 1) return ok(disks);
  return fail("loader", `${disks.map(({ path }) => path).join(" and ")} have the same partition UUIDs`, {
    hint: "remove the copy of the system disk",
  });
}

export async function inspectBootloaders(
  host: Host,
  boot: BootFacts,
  { directory }: BootloaderSource,
): Promise<Result<readonly DiskBootloader[], AppError>> {
  const disks = await listSystemDisks(host, boot);
  if (!disks.ok) return disks;
  const inspected: DiskBootloader[] = [];
  for (const disk of disks.value) {
    const hasCode = await hasBootCode(host, toBiosTarget(disk), directory);
    if (!hasCode.ok) return hasCode;
    const found = await withTemporaryMount(host, getEspPath(disk), "vfat", "ro", async (root) => {
      const versions = await readEfiVersions(host, `${root}/EFI`);
      if (!versions.ok) return versions;
      const changedEfiFiles = await listChangedEfiFiles(host, directory, `${root}/EFI`);
      const isCurrent = hasCode.value && changedEfiFiles.length === 0;
      return ok({ disk, versions: versions.value, changedEfiFiles, isCurrent });
    });
    if (!found.ok) return found;
    // A process that was killed during an update may have left what was just read in the disk's write cache.
    const flushed = await runOrFail(host, syncDeviceArgv(getEspPath(disk)));
    if (!flushed.ok) return flushed;
    inspected.push(found.value);
  }
  return ok(inspected);
}

/** Writes one disk after the other, and stops at the first failure. An ESP is never reformatted. */
export async function writeBootloaders(
  host: Host,
  source: BootloaderSource,
  outdated: readonly DiskBootloader[],
): Promise<Result<void, AppError>> {
  for (const { disk } of outdated) {
    // The core image goes first, because a new grub.cfg may need its modules.
    const codeWritten = await refreshBootCode(host, toBiosTarget(disk), source.directory);
    const written = codeWritten.ok ? await replaceEfiDirectory(host, source, getEspPath(disk)) : codeWritten;
    if (!written.ok) return fail("loader", `failed to write ${disk.path}`, { cause: written.error });
  }
  return ok(undefined);
}
