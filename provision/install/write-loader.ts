/** The boot loader of one disk: boot code and core image for a BIOS, the ESP for UEFI and for GRUB's own files. */
import { withMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import type { LoaderStep } from "./model.ts";
import { confirmDevices } from "../../disks/run-steps.ts";
import type { BootSectors } from "../../boot/loader.ts";
import { bootSectors, KERNEL_SECTOR_OFFSET } from "../../boot/loader.ts";
import { ok } from "../../lib/core/result.ts";
import { ddStdinArgv, isEqual, partitionPath, settle, vfatMode, whenMounted } from "./block-tools.ts";

/** `bootFiles`: everything that the boot loader needs, put into the image by its build. */
export const loaderExecutor = (bootFiles: string): StepExecutor<LoaderStep> => ({
  argv: (step) => [espMkfs(step)],
  check: (step, context) => checkLoader(step, context, bootFiles),
  run: (step, context) => writeLoader(step, context, bootFiles),
});

/**
 * The same on a disk that boots, and must do so at every moment. Only what differs is written, and the boot environment
 * stays. An ESP that does not take that is made anew.
 */
export const refreshingLoaderExecutor = (bootFiles: string): StepExecutor<LoaderStep> => ({
  ...loaderExecutor(bootFiles),
  run: async (step, { host }) => {
    const coded = await refreshBootCode(host, step, bootFiles);
    if (!coded.ok) return coded;
    const refreshed = await withMount(host, partitionPath(step.espPartUuid), "vfat", "rw", (mounted) =>
      refreshFiles(host, step, bootFiles, mounted),
    );
    return refreshed.ok ? refreshed : writeEsp(host, step, bootFiles);
  },
});

/** The volume id has 32 bits; sectors as the disk has them, or firmware finds nothing on a 4Kn disk. */
export const espMkfs = ({
  espPartUuid,
  sectorBytes,
}: Pick<LoaderStep, "espPartUuid" | "sectorBytes">): readonly string[] => [
  "mkfs.vfat",
  "-F",
  "32",
  "-S",
  String(sectorBytes),
  "-i",
  espPartUuid.slice(0, 8),
  "-n",
  "CORIUM-ESP",
  partitionPath(espPartUuid),
];

/**
 * The removable-media path: it needs no entry in the firmware's memory, which may be full or locked. GRUB comes before shim:
 * a new shim may refuse an old GRUB.
 */
const espFiles: Readonly<Record<string, string>> = {
  "EFI/BOOT/grubx64.efi": "grubx64.efi",
  "EFI/BOOT/mmx64.efi": "mmx64.efi",
  "EFI/BOOT/BOOTX64.EFI": "shimx64.efi",
  "EFI/debian/grub.cfg": "grub.cfg",
};

const ID_PATH = "corium/id.cfg";
const idConfig = (installation: string): string => `set installation=${installation}\n`;

/** The BIOS boot partition holds two core images: a new one is written beside the one that boots. */
const coreOffsets = ({ biosSizeBytes }: LoaderStep): readonly [number, number] => [0, biosSizeBytes / 2];

async function readSectors(
  host: Host,
  step: LoaderStep,
  bootFiles: string,
  offset: number,
): Promise<Result<BootSectors, AppError>> {
  const boot = await host.files.read(`${bootFiles}/boot.img`);
  if (!boot.ok) return boot;
  const core = await host.files.read(`${bootFiles}/core.img`);
  if (!core.ok) return core;
  return bootSectors(boot.value, core.value, step.biosStartBytes + offset, step.biosSizeBytes / 2);
}

async function holds(host: Host, path: string, offset: number, bytes: Uint8Array): Promise<boolean> {
  const skip = offset === 0 ? [] : [`--ignore-initial=0:${offset}`];
  const argv = ["cmp", "--silent", ...skip, `--bytes=${bytes.length}`, "-", path];
  return (await host.exec({ argv, stdin: bytes })).exitCode === 0;
}

async function hasBootCode(host: Host, step: LoaderStep, bootFiles: string): Promise<Result<boolean, AppError>> {
  for (const offset of coreOffsets(step)) {
    const sectors = await readSectors(host, step, bootFiles, offset);
    if (!sectors.ok) return sectors;
    const { bootCode, core } = sectors.value;
    if (await holds(host, step.device.path, 0, bootCode))
      return ok(await holds(host, partitionPath(step.biosPartUuid), offset, core));
  }
  return ok(false);
}

async function checkLoader(
  step: LoaderStep,
  { host }: StepContext,
  bootFiles: string,
): Promise<Result<StepState, AppError>> {
  const isCoded = await hasBootCode(host, step, bootFiles);
  if (!isCoded.ok) return isCoded;
  if (!isCoded.value) return ok("todo");
  return whenMounted(host, partitionPath(step.espPartUuid), "vfat", async (mounted) => {
    for (const [to, from] of Object.entries(espFiles)) {
      if (!(await isEqual(host, `${bootFiles}/${from}`, `${mounted}/${to}`))) return false;
    }
    return hasId(host, step, mounted);
  });
}

async function hasId(host: Host, { installation }: LoaderStep, mounted: string): Promise<boolean> {
  const id = await host.files.readText(`${mounted}/${ID_PATH}`);
  return id.ok && id.value === idConfig(installation);
}

const writeId = (host: Host, { installation }: LoaderStep, mounted: string): Promise<Result<void, AppError>> =>
  host.files.write(`${mounted}/${ID_PATH}`, idConfig(installation), { mode: vfatMode });

async function writeLoader(
  step: LoaderStep,
  { host }: StepContext,
  bootFiles: string,
): Promise<Result<void, AppError>> {
  const coded = await writeBootCode(host, step, bootFiles, 0);
  return coded.ok ? writeEsp(host, step, bootFiles) : coded;
}

/** The core image first: one sector, the boot code, then changes which of two is started. */
async function writeBootCode(
  host: Host,
  step: LoaderStep,
  bootFiles: string,
  offset: number,
): Promise<Result<void, AppError>> {
  const sectors = await readSectors(host, step, bootFiles, offset);
  if (!sectors.ok) return sectors;
  const confirmed = await confirmDevices(host, [step.device]);
  if (!confirmed.ok) return confirmed;
  const { bootCode, core } = sectors.value;
  for (const [bytes, path, seek] of [
    [core, partitionPath(step.biosPartUuid), offset === 0 ? [] : ["oflag=seek_bytes", `seek=${offset}`]],
    [bootCode, step.device.path, []],
  ] as const) {
    const written = await tool(host, [...ddStdinArgv(path), ...seek], { stdin: bytes });
    if (!written.ok) return written;
    const flushed = await tool(host, ["blockdev", "--flushbufs", path]);
    if (!flushed.ok) return flushed;
  }
  // udev reads the table again when a whole disk was written: meanwhile its partitions and their links are gone.
  return settle(host, step.device.path);
}

async function refreshBootCode(host: Host, step: LoaderStep, bootFiles: string): Promise<Result<void, AppError>> {
  const isCoded = await hasBootCode(host, step, bootFiles);
  if (!isCoded.ok) return isCoded;
  if (isCoded.value) return ok(undefined);
  const [first, second] = coreOffsets(step);
  const sectors = await readSectors(host, step, bootFiles, first);
  if (!sectors.ok) return sectors;
  const pointer = sectors.value.bootCode.subarray(KERNEL_SECTOR_OFFSET, KERNEL_SECTOR_OFFSET + 8);
  const isFirstInUse = await holds(host, step.device.path, KERNEL_SECTOR_OFFSET, pointer);
  return writeBootCode(host, step, bootFiles, isFirstInUse ? second : first);
}

async function writeEsp(host: Host, step: LoaderStep, bootFiles: string): Promise<Result<void, AppError>> {
  const made = await tool(host, espMkfs(step), { timeoutMs: 10 * minuteMs });
  if (!made.ok) return made;
  return withMount(host, partitionPath(step.espPartUuid), "vfat", "rw", async (mounted) => {
    for (const folder of ["EFI/BOOT", "EFI/debian", "corium"]) {
      const folders = await tool(host, ["mkdir", "-p", `${mounted}/${folder}`]);
      if (!folders.ok) return folders;
    }
    for (const [to, from] of Object.entries(espFiles)) {
      const copied = await tool(host, ["cp", `${bootFiles}/${from}`, `${mounted}/${to}`]);
      if (!copied.ok) return copied;
    }
    return writeId(host, step, mounted);
  });
}

/** Each file is whole and durable under another name before it takes the place of the old one. */
async function refreshFiles(
  host: Host,
  step: LoaderStep,
  bootFiles: string,
  mounted: string,
): Promise<Result<void, AppError>> {
  const named = (await hasId(host, step, mounted)) ? ok(undefined) : await writeId(host, step, mounted);
  if (!named.ok) return named;
  for (const [to, from] of Object.entries(espFiles)) {
    if (await isEqual(host, `${bootFiles}/${from}`, `${mounted}/${to}`)) continue;
    const bytes = await host.files.read(`${bootFiles}/${from}`);
    const written = bytes.ok ? await host.files.write(`${mounted}/${to}`, bytes.value, { mode: vfatMode }) : bytes;
    if (!written.ok) return written;
  }
  return ok(undefined);
}
