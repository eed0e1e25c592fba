/** Sets up a node on a loop device, and live systems of other releases that renew it with the real tools. */
import { spawnSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BootSlot } from "../../boot/bootenv.ts";
import { type BootEnv, decodeBootEnv } from "../../boot/bootenv.ts";
import { partitionNumberForRole } from "../../boot/mirror/parse.ts";
import { getSystemArrayName, deriveSystemArrayUuid, MIRRORED_PARTITION_ROLES } from "../../boot/uuids.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { BootMediaRelease } from "../../provision/renew/model.ts";
import { createOsRenewalExecutors } from "../../provision/renew/run-steps.ts";
import { createInMemoryState, openState, type NodeStateStore } from "../../state/open.ts";
import { renewInstalledOs, type SystemRenewalDependencies } from "../../supervisor/first-boot/renew-system.ts";
import { writeImageBytes } from "../qemu/harness/disk.ts";
import { type MdSuperblockOptions, buildMdSuperblock, mdSuperblockOffset } from "../qemu/harness/md-superblock.ts";
import { readReleasedNodeDatabase } from "../released/node.ts";
import {
  fakeBootFilesDirectory,
  formatInstallError,
  createLoopHost,
  installOnLoopDevices,
  readLoopInventory,
  createScratchDirectory,
  fakeMediaDirectory,
  MIB,
} from "./install-rig.ts";
import { type LoopDevice, runOrThrow } from "./loop-device.ts";

export const loopPartitionPath = ({ path }: LoopDevice, number: number): string => `${path}p${number}`;

export function withStatePartition<T>(device: LoopDevice, use: (path: string) => T): T {
  const path = createScratchDirectory();
  runOrThrow("mount", loopPartitionPath(device, 7), path);
  try {
    return use(path);
  } finally {
    runOrThrow("umount", path);
  }
}

export function withStateDatabase<T>(path: string, use: (state: NodeStateStore) => T): T {
  const opened = openState(nodePaths(path));
  if (!opened.ok) throw new Error(opened.error.message);
  try {
    return use(opened.value);
  } finally {
    opened.value.close();
  }
}

/**
 * Installs release 0.1.0 with the database of a node that an earlier release bootstrapped. Returns that node's k0s
 * version.
 */
export async function installBootstrappedNode(device: LoopDevice, ...mirror: readonly LoopDevice[]): Promise<string> {
  const error = formatInstallError(await installOnLoopDevices([device, ...mirror]));
  if (error !== "") throw new Error(error);
  return withStatePartition(device, (path) => {
    const paths = nodePaths(path);
    for (const suffix of ["-wal", "-shm"]) rmSync(`${paths.database}${suffix}`, { force: true });
    writeFileSync(paths.database, readReleasedNodeDatabase("alone"));
    writeFileSync(paths.marker, "");
    return withStateDatabase(path, (state) => state.baseline.get()?.k0sVersion ?? "");
  });
}

/**
 * Writes real md superblocks, like those on a disk of a mirrored system. The install rig only simulates md and writes
 * none.
 */
export function writeMirrorSuperblocks(device: LoopDevice, installation: string, role: number, events: number): void {
  for (const array of MIRRORED_PARTITION_ROLES) {
    const path = loopPartitionPath(device, partitionNumberForRole(array));
    const member: MdSuperblockOptions = {
      version: "1.0",
      name: `any:${getSystemArrayName(array)}`,
      level: 1,
      members: 2,
      role,
      events,
      setUuid: Buffer.from(deriveSystemArrayUuid(installation, array).replaceAll(":", ""), "hex"),
      deviceUuid: Buffer.from(sha256Of(path), "hex").subarray(0, 16),
      deviceBytes: Number(runOrThrow("blockdev", "--getsize64", path)),
    };
    writeImageBytes(path, mdSuperblockOffset(member), buildMdSuperblock(member));
    runOrThrow("blockdev", "--flushbufs", path);
  }
}

/**
 * Creates boot media for a release, with its bootloader in the same directory. Every file differs from that of any
 * other version.
 */
export function createReleaseMedia(version: string, k0sVersion: string): BootMediaRelease {
  const directory = createScratchDirectory();
  for (const path of [fakeMediaDirectory, fakeBootFilesDirectory]) cpSync(path, directory, { recursive: true });
  for (const name of ["root.img", "vmlinuz", "initrd", "core.img", "grubx64.efi", "grub.cfg"]) {
    const bytes = readFileSync(join(directory, name));
    writeFileSync(
      join(directory, name),
      bytes.map((byte, index) => byte ^ version.charCodeAt(index % version.length)),
    );
  }
  const image = { directory, rootBytes: 4 * MIB, rootHash: sha256Of(version), hashOffsetBytes: 3 * MIB };
  return { version, k0sVersion, image, args: "hostname=of-the-medium" };
}

export const createRenewalPorts = (
  devices: readonly LoopDevice[],
  from: BootMediaRelease,
  host: Host = createLoopHost(devices).host,
): SystemRenewalDependencies => ({
  host,
  paths: { tmpDir: createScratchDirectory() },
  state: createInMemoryState(),
  requester: { kind: "console" },
  medium: from,
  openState: async (paths) => openState(paths),
  readInventory: () => readLoopInventory(devices),
  executors: createOsRenewalExecutors(from.image.directory),
  registerBootEntries: async () => ({ ok: true, value: false }),
  report: () => undefined,
});

/** Runs a renewal and returns `renewed`, `unchanged` or the error message. */
export async function runRenewal(ports: SystemRenewalDependencies, name = "LOOP"): Promise<string> {
  const result = await renewInstalledOs(ports, name);
  if (!result.ok) return formatError(result.error);
  return result.value.isChanged ? "renewed" : "unchanged";
}

const output = (...[program = "", ...argv]: readonly string[]): Buffer =>
  spawnSync(program, argv, { maxBuffer: 16 * MIB }).stdout;

/** Reads a file from an ESP. Here and below, the first argument is a partition or an image of one. */
export const readEspFile = (esp: string, path: string): Buffer => output("mcopy", "-i", esp, `::/${path}`, "-");
export const readBootPartitionFile = (boot: string, name: string): Buffer =>
  output("debugfs", "-R", `cat /${name}`, boot);

export function readBootEnvFromEsp(esp: string): BootEnv | undefined {
  const env = decodeBootEnv(readEspFile(esp, "corium/env"));
  return env.ok ? env.value : undefined;
}

export const SLOT_PARTITION_NUMBERS: Readonly<Record<BootSlot, { readonly boot: number; readonly root: number }>> = {
  A: { boot: 3, root: 5 },
  B: { boot: 4, root: 6 },
};

/**
 * Returns true if a BIOS would boot this core image: the boot code points to its first sector, which points to its
 * second.
 */
export function biosBootsCoreImage(read: (offset: number, length: number) => Buffer, path: string): boolean {
  const sector = read(0x5c, 8).readBigUInt64LE();
  const expected = readFileSync(join(path, "core.img"));
  expected.writeBigUInt64LE(sector + 1n, 500);
  return read(Number(sector) * 512, expected.length).equals(expected);
}
