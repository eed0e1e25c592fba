/** Sets up a node on a loop device, and live systems of other releases that renew it with the real tools. */
import { spawnSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Slot } from "../../boot/bootenv.ts";
import { type BootEnv, decodeBootEnv } from "../../boot/bootenv.ts";
import { numberOf } from "../../boot/mirror/parse.ts";
import { arrayNameOf, arrayUuidOf, MIRRORED_ROLES } from "../../boot/uuids.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { Medium } from "../../provision/renew/model.ts";
import { renewExecutors } from "../../provision/renew/run-steps.ts";
import { memoryState, openState, type State } from "../../state/open.ts";
import { renew, type RenewalPorts } from "../../supervisor/first-boot/renew-system.ts";
import { writeAt } from "../qemu/harness/disk.ts";
import { type MdMember, mdSuperblock, mdSuperblockOffset } from "../qemu/harness/md-superblock.ts";
import { releasedDatabase } from "../released/node.ts";
import { bootFiles, errorOf, hostOn, install, inventoryOf, lookFolder, medium, MIB } from "./install-rig.ts";
import { type LoopDevice, sh } from "./loop-device.ts";

export const partition = ({ path }: LoopDevice, number: number): string => `${path}p${number}`;

export function onState<T>(device: LoopDevice, use: (path: string) => T): T {
  const path = lookFolder();
  sh("mount", partition(device, 7), path);
  try {
    return use(path);
  } finally {
    sh("umount", path);
  }
}

export function withState<T>(path: string, use: (state: State) => T): T {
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
export async function installNode(device: LoopDevice, ...mirror: readonly LoopDevice[]): Promise<string> {
  const error = errorOf(await install([device, ...mirror]));
  if (error !== "") throw new Error(error);
  return onState(device, (path) => {
    const paths = nodePaths(path);
    for (const suffix of ["-wal", "-shm"]) rmSync(`${paths.database}${suffix}`, { force: true });
    writeFileSync(paths.database, releasedDatabase("alone"));
    writeFileSync(paths.marker, "");
    return withState(path, (state) => state.baseline.get()?.k0sVersion ?? "");
  });
}

/**
 * Writes real md superblocks, like those on a disk of a mirrored system. The install rig only simulates md and writes
 * none.
 */
export function makeMember(device: LoopDevice, installation: string, role: number, events: number): void {
  for (const array of MIRRORED_ROLES) {
    const path = partition(device, numberOf(array));
    const member: MdMember = {
      version: "1.0",
      name: `any:${arrayNameOf(array)}`,
      level: 1,
      members: 2,
      role,
      events,
      setUuid: Buffer.from(arrayUuidOf(installation, array).replaceAll(":", ""), "hex"),
      deviceUuid: Buffer.from(sha256Of(path), "hex").subarray(0, 16),
      deviceBytes: Number(sh("blockdev", "--getsize64", path)),
    };
    writeAt(path, mdSuperblockOffset(member), mdSuperblock(member));
    sh("blockdev", "--flushbufs", path);
  }
}

/**
 * Creates boot media for a release, with its bootloader in the same directory. Every file differs from that of any
 * other version.
 */
export function mediumOf(version: string, k0sVersion: string): Medium {
  const directory = lookFolder();
  for (const path of [medium, bootFiles]) cpSync(path, directory, { recursive: true });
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

export const liveOn = (
  devices: readonly LoopDevice[],
  from: Medium,
  host: Host = hostOn(devices).host,
): RenewalPorts => ({
  host,
  paths: { tmpDir: lookFolder() },
  state: memoryState(),
  requester: { kind: "console" },
  medium: from,
  openState: async (paths) => openState(paths),
  readInventory: () => inventoryOf(devices),
  executors: renewExecutors(from.image.directory),
  report: () => undefined,
});

/** Runs a renewal and returns `renewed`, `unchanged` or the error message. */
export async function renewed(ports: RenewalPorts, name = "LOOP"): Promise<string> {
  const result = await renew(ports, name);
  if (!result.ok) return formatError(result.error);
  return result.value.isChanged ? "renewed" : "unchanged";
}

const output = (...[program = "", ...argv]: readonly string[]): Buffer =>
  spawnSync(program, argv, { maxBuffer: 16 * MIB }).stdout;

/** Reads a file from an ESP. Here and below, the first argument is a partition or an image of one. */
export const espFile = (esp: string, path: string): Buffer => output("mcopy", "-i", esp, `::/${path}`, "-");
export const bootFile = (boot: string, name: string): Buffer => output("debugfs", "-R", `cat /${name}`, boot);

export function envOn(esp: string): BootEnv | undefined {
  const env = decodeBootEnv(espFile(esp, "corium/env"));
  return env.ok ? env.value : undefined;
}

export const SLOT_NUMBERS: Readonly<Record<Slot, { readonly boot: number; readonly root: number }>> = {
  A: { boot: 3, root: 5 },
  B: { boot: 4, root: 6 },
};

/**
 * Returns true if a BIOS would boot this core image: the boot code points to its first sector, which points to its
 * second.
 */
export function startsCore(read: (offset: number, length: number) => Buffer, path: string): boolean {
  const sector = read(0x5c, 8).readBigUInt64LE();
  const expected = readFileSync(join(path, "core.img"));
  expected.writeBigUInt64LE(sector + 1n, 500);
  return read(Number(sector) * 512, expected.length).equals(expected);
}
