/**
 * Compares the directory `EFI` of an ESP with the boot loader in the root image, and replaces it.
 *
 * FAT has no journal. Renaming a file over another frees the old clusters before the directory entry is on the disk, so
 * a power loss can leave neither file. Instead, a complete new directory is flushed and then exchanged with the old
 * one. Booting depends on a single directory entry, which points to a whole boot loader before and after it is written.
 */
import { dirname } from "node:path";
import { syncDeviceArgv } from "../disks/argv.ts";
import { ONE_MINUTE_MS, checkExitStatus } from "../disks/tool.ts";
import { withTemporaryMount } from "../disks/with-mount.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import { HOST_ARCHITECTURE } from "../lib/core/architecture.ts";
import type { Host } from "../lib/core/ports.ts";
import { type Result, ok } from "../lib/core/result.ts";
import type { BootloaderHost } from "./esp.ts";
import { efiProgramPathsOf } from "./loader-files.ts";
import {
  type BootloaderVersions,
  findBootloaderVersions,
  formatBootloaderVersions,
  parseBootloaderVersions,
} from "./loader-versions.ts";

/** The path below `EFI` of each file in the root image. */
const EFI_FILES: Readonly<Record<string, string>> = {
  ...efiProgramPathsOf(HOST_ARCHITECTURE),
  "grub.cfg": "debian/grub.cfg",
};
const VERSIONS_FILE = "versions.json";

/**
 * The start of the name of a new directory in the ESP's root. One that a power loss left behind must never be read or
 * removed, because its entries may point to clusters that are free or belong to `EFI`.
 */
export const STAGING_PREFIX = "UPDATE.";

/** The boot loader in a root image. */
export interface BootloaderSource {
  readonly directory: string;
  readonly versions: BootloaderVersions;
}

export async function readBootloaderSource(
  host: BootloaderHost,
  directory: string,
  release: string,
): Promise<Result<BootloaderSource, AppError>> {
  const packages = await host.files.readText(`${dirname(directory)}/packages`);
  if (!packages.ok && packages.error.code !== "ENOENT") return packages;
  return ok({ directory, versions: findBootloaderVersions(release, packages.ok ? packages.value : "") });
}

/** Returns undefined if the record is missing, as on disks that an earlier release installed, or invalid. */
export async function readEfiVersions(
  host: BootloaderHost,
  efi: string,
): Promise<Result<BootloaderVersions | undefined, AppError>> {
  const text = await host.files.readText(`${efi}/${VERSIONS_FILE}`);
  if (text.ok) return ok(parseBootloaderVersions(text.value));
  return text.error.code === "ENOENT" ? ok(undefined) : text;
}

/** Returns the names of the files in `sourceDirectory` that are missing, unreadable or different below `efi`. */
export async function listChangedEfiFiles(
  host: BootloaderHost,
  sourceDirectory: string,
  efi: string,
): Promise<readonly string[]> {
  const changed: string[] = [];
  for (const [name, path] of Object.entries(EFI_FILES)) {
    const argv = ["cmp", "--silent", `${sourceDirectory}/${name}`, `${efi}/${path}`];
    if ((await host.exec({ argv, timeoutMs: ONE_MINUTE_MS })).exitCode !== 0) changed.push(name);
  }
  return changed;
}

/** Writes the boot loader into a directory that nothing boots from yet. */
export async function fillEfiDirectory(
  host: BootloaderHost,
  { directory, versions }: BootloaderSource,
  efi: string,
): Promise<Result<void, AppError>> {
  const copied = await runInOrder(host, [
    ["mkdir", "-p", `${efi}/BOOT`, `${efi}/debian`],
    ...Object.entries(EFI_FILES).map(([name, path]) => ["cp", `${directory}/${name}`, `${efi}/${path}`]),
  ]);
  if (!copied.ok) return copied;
  const argv = ["dd", `of=${efi}/${VERSIONS_FILE}`, "conv=fsync", "status=none"];
  return checkExitStatus(await host.exec({ argv, stdin: formatBootloaderVersions(versions) }));
}

/** Replaces the boot loader on an ESP that is not mounted. Files of other programs below `EFI` are kept. */
export async function replaceEfiDirectory(
  host: Host,
  source: BootloaderSource,
  espPath: string,
): Promise<Result<void, AppError>> {
  const name = await withTemporaryMount(host, espPath, "vfat", "rw", (root) => stageCopy(host, source, espPath, root));
  if (!name.ok) return name;
  // Mounting again drops the cache, so that the copy is verified on the disk.
  return withTemporaryMount(host, espPath, "vfat", "rw", async (root) => {
    const staging = `${root}/${name.value}`;
    const damaged = await listChangedEfiFiles(host, source.directory, staging);
    const exchanged =
      damaged.length === 0
        ? await runInOrder(host, [["mv", "--exchange", "--no-target-directory", staging, `${root}/EFI`]])
        : fail("loader", `failed to verify ${damaged.join(", ")} after writing to ${espPath}`);
    // The old files may be freed only when no entry on the disk points to them.
    const flushed = await flushEsp(host, espPath, root);
    if (flushed.ok) await removeDirectory(host, staging);
    return exchanged.ok ? flushed : exchanged;
  });
}

/** Returns the name of the new directory. */
async function stageCopy(
  host: Host,
  source: BootloaderSource,
  espPath: string,
  root: string,
): Promise<Result<string, AppError>> {
  const existing = await host.files.list(root);
  if (!existing.ok) return existing;
  let number = 1;
  while (existing.value.includes(`${STAGING_PREFIX}${number}`)) number += 1;
  const name = `${STAGING_PREFIX}${number}`;
  const staging = `${root}/${name}`;
  const copied = await runInOrder(host, [
    ["mkdir", "-p", `${root}/EFI`],
    ["cp", "--recursive", "-T", `${root}/EFI`, staging],
  ]);
  const filled = copied.ok ? await fillEfiDirectory(host, source, staging) : copied;
  const flushed = filled.ok ? await flushEsp(host, espPath, root) : filled;
  if (flushed.ok) return ok(name);
  await removeDirectory(host, staging);
  return flushed;
}

/** On FAT, neither syncfs nor unmounting empties the disk's write cache. An fsync of the device does. */
const flushEsp = (host: Host, espPath: string, root: string): Promise<Result<void, AppError>> =>
  runInOrder(host, [["sync", "-f", root], syncDeviceArgv(espPath)]);

/** A directory that cannot be removed only takes up space, so a failure is ignored. */
const removeDirectory = (host: Host, path: string): Promise<unknown> =>
  runInOrder(host, [["rm", "--recursive", "--force", path]]);

async function runInOrder(
  host: BootloaderHost,
  commands: readonly (readonly string[])[],
): Promise<Result<void, AppError>> {
  for (const argv of commands) {
    const result = checkExitStatus(await host.exec({ argv, timeoutMs: ONE_MINUTE_MS }));
    if (!result.ok) return result;
  }
  return ok(undefined);
}
