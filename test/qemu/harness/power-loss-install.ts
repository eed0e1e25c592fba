/** Checks that a disk is in an acceptable state after a power loss during installation. */
import { join } from "node:path";
import { formatFinding } from "../../../lib/core/finding.ts";
import { planInstall } from "../../../provision/install/plan.ts";
import { readInstallMarkers } from "../../../provision/install/interrupted-install.ts";
import {
  checkImageDatabase,
  checkExt4,
  readExt4Label,
  extractExt4File,
  readInventoryOrThrow,
  createHostWithDiskImages,
  runHostToolSync,
} from "./power-loss-disk.ts";
import type { GptPartition } from "./gpt.ts";
import { readGpt } from "./gpt.ts";
import type { DiskImageView } from "./replayed-image.ts";
import { readFileSync, rmSync, existsSync } from "node:fs";

export type InstallProgress = "blank" | "begun" | "installed";

export interface InterruptedInstallCheck {
  readonly found: InstallProgress | "refused";
  readonly problems: readonly string[];
}

/** The disk after an uninterrupted installation, to which each interrupted one is compared. */
export interface FinishedInstallDisk {
  readonly view: DiskImageView;
  readonly partitions: readonly GptPartition[];
  /** The installation ID, as 32 hex digits. */
  readonly installation: string;
}

export function readFinishedInstallDisk(view: DiskImageView): FinishedInstallDisk {
  const { primary } = readGpt(view.read, view.sizeBytes);
  if (primary === undefined) throw new Error("the finished disk has no table");
  return { view, partitions: primary, installation: (primary[0]?.partUuid ?? "").replaceAll("-", "") };
}

const partOf = (disk: DiskImageView, { partitions }: FinishedInstallDisk, number: number): DiskImageView => {
  const part = partitions.find((each) => each.number === number);
  if (part === undefined) throw new Error(`the finished disk has no partition ${number}`);
  return disk.part(part.startBytes, part.sizeBytes);
};

/**
 * Plans the installation again and checks the disk. The plan has `wipe: false`, so it can only resume on a disk that it
 * recognizes as its own.
 */
export async function checkInterruptedInstall(
  disk: DiskImageView,
  finished: FinishedInstallDisk,
  directory: string,
  { hasFat = true }: { readonly hasFat?: boolean } = {},
): Promise<InterruptedInstallCheck> {
  const host = createHostWithDiskImages([{ serial: "system", view: disk }], directory);
  const inventory = await readInventoryOrThrow(host);
  const plan = planInstall({
    document: { install: { disk: { serial: "system" }, wipe: false } },
    documentSha256: "0",
    inventory,
    image: {
      directory: "/medium",
      rootBytes: partOf(disk, finished, 5).sizeBytes / 2,
      rootHash: "a".repeat(64),
      hashOffsetBytes: 0,
    },
    version: "0",
    args: "",
    uuid: () => "00000000-0000-4000-8000-000000000000",
    intents: [],
    marks: await readInstallMarkers(host, inventory),
  });
  const errors = plan.findings.filter(({ severity }) => severity === "error");
  if (errors.some(({ code }) => code === "installed"))
    return { found: "installed", problems: findChangedPartitions(disk, finished) };
  if (errors.length > 0) return { found: "refused", problems: errors.map(formatFinding) };
  const isBlank = inventory.disks[0]?.signatures.length === 0 && inventory.disks[0].partitions.length === 0;
  if (isBlank) return { found: "blank", problems: [] };
  const [first] = plan.steps;
  const id = first?.kind === "install:partition" ? first.layout.diskGuid.replaceAll("-", "") : first?.id;
  const problems = id === finished.installation ? [] : [`it goes on as ${id} instead of ${finished.installation}`];
  return { found: "begun", problems: [...problems, ...checkCompletedPartitions(disk, finished, directory, hasFat)] };
}

/** The last partition name is the final write, so everything except the table must match the finished disk. */
function findChangedPartitions(disk: DiskImageView, { view, partitions }: FinishedInstallDisk): readonly string[] {
  return partitions.flatMap(({ name, startBytes, sizeBytes }) => {
    const [found, expected] = [disk, view].map((each) => each.part(startBytes, sizeBytes));
    return found?.fingerprint() === expected?.fingerprint() ? [] : [`${name} is not as it was written`];
  });
}

/** Checks that every partition that the next run would skip as complete is intact. */
function checkCompletedPartitions(
  disk: DiskImageView,
  finished: FinishedInstallDisk,
  directory: string,
  hasFat: boolean,
): readonly string[] {
  return [
    ...checkOncePerContent(partOf(disk, finished, 7), (part) => checkState(part, directory)),
    ...checkOncePerContent(partOf(disk, finished, 8), (part) => checkLabelled(part, "corium-data", directory)),
    ...(hasFat
      ? checkOncePerContent(partOf(disk, finished, 2), (part) => checkEnvironment(part, finished, directory))
      : []),
  ];
}

const problemCache = new Map<string, readonly string[]>();

/**
 * Caches a partition's check by its content, because most partitions do not change from one power-loss point to the
 * next.
 */
export function checkOncePerContent(
  part: DiskImageView,
  check: (part: DiskImageView) => readonly string[],
): readonly string[] {
  const key = `${part.sizeBytes} ${part.fingerprint()}`;
  const problems = problemCache.get(key) ?? check(part);
  problemCache.set(key, problems);
  return problems;
}

function checkLabelled(part: DiskImageView, label: string, directory: string): readonly string[] {
  if (readExt4Label(part) !== label) return [];
  return checkExt4(part, join(directory, "part.raw")).map((problem) => `${label}: ${problem}`);
}

function checkState(part: DiskImageView, directory: string): readonly string[] {
  const problems = checkLabelled(part, "corium-state", directory);
  if (readExt4Label(part) !== "corium-state" || problems.length > 0) return problems;
  const image = join(directory, "part.raw");
  // This file is written last. If it is missing, the next run repeats the handover.
  if (extractExt4File(image, "/installation", join(directory, "file")) === undefined) return [];
  const integrity = checkImageDatabase(image, directory);
  return integrity === "ok" ? [] : [`corium.db: ${integrity}`];
}

/** Returns the raw boot environment file of the disk, or undefined if there is none. */
export function extractInstalledBootEnv(
  disk: DiskImageView,
  finished: FinishedInstallDisk,
  directory: string,
): Buffer | undefined {
  return extractBootEnvFromEsp(partOf(disk, finished, 2), directory);
}

/** Returns the raw boot environment file, if any. Leaves the ESP's image in `directory` as `esp.raw`. */
export function extractBootEnvFromEsp(esp: DiskImageView, directory: string): Buffer | undefined {
  const image = esp.extract(join(directory, "esp.raw"));
  const file = join(directory, "env");
  rmSync(file, { force: true });
  runHostToolSync("mcopy", "-n", "-i", image, "::/corium/env", file);
  return existsSync(file) ? readFileSync(file) : undefined;
}

/** GRUB recognizes an environment block by this signature (grub-core/lib/envblk.c). */
const GRUB_SIGNATURE = "# GRUB Environment Block\n";

/**
 * GRUB, the installer and the first boot treat a boot environment without the signature as missing (iso/grub-installed.ts,
 * provision/install/write-table.ts).
 */
export const hasGrubSignature = (environment: Buffer | undefined): environment is Buffer =>
  environment?.toString("latin1").startsWith(GRUB_SIGNATURE) === true;

/**
 * Checks that the boot environment that GRUB would read belongs to this installation. A file without the signature
 * counts as missing, because on FAT a new file's name and size can reach the disk before its content.
 */
function checkEnvironment(
  esp: DiskImageView,
  { installation }: FinishedInstallDisk,
  directory: string,
): readonly string[] {
  const bytes = extractBootEnvFromEsp(esp, directory);
  if (!hasGrubSignature(bytes)) return [];
  const id = /\nid=(.*)\n/.exec(bytes.toString("latin1"))?.[1];
  return id === installation ? [] : [`the boot environment is of ${id ?? "nobody"}, not of ${installation}`];
}
