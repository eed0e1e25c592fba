/**
 * Provides a disk on which the test image is installed but has never booted. Installing takes a minute or two, so it is
 * done once per image. Tests boot overlays of the disk; each generates its own claim code, but all share the API's key.
 */
import { createHash } from "node:crypto";
import {
  createReadStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { createQcow2Image, runHostTool } from "./disk.ts";
import { prepareDirectLiveBoot, type TestImage } from "./image.ts";
import { DISABLE_ASLR_ARGUMENT, type VmDiskOptions } from "../../../sandbox/qemu/options.ts";
import { withVm } from "../../../sandbox/qemu/vm.ts";

const renderInstallDocument = (install: string): string =>
  `api: { enabled: true, awaitConfig: true }\ninstall: ${install}\n`;
/** The document that installs the disk from which most tests start. It wipes nothing. */
export const INSTALL_DOCUMENT = renderInstallDocument("{ disk: { serial: system } }");

interface InstallLayout {
  /** The name prefix of the cache directory. */
  readonly name: string;
  /**
   * The document that the system boots with until it is claimed. It makes the node wait for a full document through the
   * API.
   */
  readonly document: string;
  /** The serial numbers of the disks. */
  readonly disks: readonly string[];
  readonly sizeMiB: number;
}

const single: InstallLayout = { name: "installed", document: INSTALL_DOCUMENT, disks: ["system"], sizeMiB: 6144 };
/** A real k0s needs space for its programs, its images and an upgrade, and the kubelet wants 15 % of it free. */
const large: InstallLayout = { ...single, name: "large", sizeMiB: 16_384 };
const pair: InstallLayout = {
  name: "mirrored",
  document: renderInstallDocument("{ disk: { serial: first }, mirror: { serial: second } }"),
  disks: ["first", "second"],
  sizeMiB: single.sizeMiB,
};
const INSTALL_TIMEOUT_MS = 900_000;
/** Several installations stay cached, so that two source trees and a run in progress do not evict each other's. */
const CACHED_INSTALLS_KEPT = 3;

export interface InstallationWriteLogs {
  /** The write log of the system disk, which was blank before. */
  readonly log: string;
  /** The write log of a second disk that no document mentions. */
  readonly bystanderLog: string;
  readonly sizeBytes: number;
}

/** Returns the logs of every write that the cached installation made. */
export async function getInstallationWriteLogs(image: TestImage): Promise<InstallationWriteLogs> {
  const installDirectory = await ensureInstalled(image, single);
  const log = join(installDirectory, "writes.log");
  return { log, bystanderLog: join(installDirectory, "bystander.log"), sizeBytes: single.sizeMiB * 1024 * 1024 };
}

/** Returns the path of the cached installed disk, a qcow2 image that must never be written to. */
export const getInstalledBaseDisk = async (image: TestImage): Promise<string> =>
  diskImagePath(await ensureInstalled(image, single), "system");

const diskImagePath = (installDirectory: string, serial: string): string =>
  join(installDirectory, serial === "system" ? "disk.qcow2" : `${serial}.qcow2`);

/**
 * Returns the cache directory of an installation, and installs first if it is missing. The directory appears
 * atomically.
 */
async function ensureInstalled(image: TestImage, layout: InstallLayout): Promise<string> {
  const images = dirname(dirname(image.iso));
  const key = await computeCacheKey(image, layout);
  const directory = join(images, `${layout.name}-${key}`);
  if (existsSync(directory)) return directory;
  mkdirSync(images, { recursive: true });
  const work = mkdtempSync(join(images, ".installing-"));
  try {
    await install(image, layout, work);
    try {
      renameSync(work, directory);
    } catch (error) {
      // Another process may have finished the same installation first.
      if (!existsSync(directory)) throw error;
    }
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
  pruneCache(images, layout);
  return directory;
}

/** Creates an overlay of the installed disk in `directory`, to be used as a VM's boot disk. */
export async function createSystemDiskOverlay(
  image: TestImage,
  directory: string,
  size: "small" | "large" = "small",
): Promise<VmDiskOptions> {
  const path = join(directory, "system.qcow2");
  const backing = diskImagePath(await ensureInstalled(image, size === "large" ? large : single), "system");
  await createQcow2Image(path, { backing, backingFormat: "qcow2" });
  return { serial: "system", path, format: "qcow2", bootIndex: 0 };
}

/** Creates overlays of a mirrored system's two disks in `directory`. The first disk boots first. */
export async function createMirroredSystemOverlays(
  image: TestImage,
  directory: string,
): Promise<readonly [VmDiskOptions, VmDiskOptions]> {
  const installDirectory = await ensureInstalled(image, pair);
  mkdirSync(directory, { recursive: true });
  const overlay = async (serial: string, bootIndex: number): Promise<VmDiskOptions> => {
    const path = join(directory, `${serial}.qcow2`);
    await createQcow2Image(path, { backing: diskImagePath(installDirectory, serial), backingFormat: "qcow2" });
    return { serial, path, format: "qcow2", bootIndex };
  };
  return [await overlay("first", 0), await overlay("second", 1)];
}

async function computeCacheKey(image: TestImage, layout: InstallLayout): Promise<string> {
  const hash = createHash("sha256").update(JSON.stringify([layout.document, layout.sizeMiB, DISABLE_ASLR_ARGUMENT]));
  for (const path of [image.iso, join(image.pxe, "boot.ipxe"), join(image.pxe, "initrd")]) {
    for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  }
  return hash.digest("hex").slice(0, 16);
}

async function install(image: TestImage, layout: InstallLayout, installDirectory: string): Promise<void> {
  const images = layout.disks.map((serial) => diskImagePath(installDirectory, serial));
  for (const path of images) await createQcow2Image(path, { sizeMiB: layout.sizeMiB });
  const disks: readonly VmDiskOptions[] =
    layout === pair
      ? pair.disks.map((serial, at): VmDiskOptions => ({ serial, path: images[at] ?? "", format: "qcow2" }))
      : [
          { serial: "system", path: images[0] ?? "", format: "qcow2", writeLog: join(installDirectory, "writes.log") },
          { serial: "bystander", sizeMiB: 16, writeLog: join(installDirectory, "bystander.log") },
        ];
  const name = layout === pair ? "install-mirror" : "install";
  await withVm(
    {
      name,
      memoryMiB: 1536,
      disks,
      isRebootExit: true,
      ...prepareDirectLiveBoot(image, { document: layout.document }),
    },
    async (vm) => {
      // This line proves success: a failed bootstrap does not reboot, and a kernel panic prints something else.
      await vm.console.expect(/reboot: Restarting system/, INSTALL_TIMEOUT_MS);
      await vm.waitExit(120_000);
    },
  );
  for (const path of images) await runHostTool(["qemu-img", "check", "-q", path]);
}

function pruneCache(images: string, layout: InstallLayout): void {
  const all = readdirSync(images)
    .filter((name) => name.startsWith(`${layout.name}-`))
    .map((name) => ({ name, atMs: statSync(join(images, name)).mtimeMs }))
    .toSorted((a, b) => b.atMs - a.atMs);
  // Removes the work directories of killed runs.
  for (const name of readdirSync(images).filter((each) => each.startsWith(".installing-")))
    if (Date.now() - statSync(join(images, name)).mtimeMs > 3_600_000) rmSync(join(images, name), { recursive: true });
  for (const { name } of all.slice(CACHED_INSTALLS_KEPT)) rmSync(join(images, name), { recursive: true, force: true });
}
