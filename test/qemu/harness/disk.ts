/** Creates, fills and compares disk images for tests, without mounting them. */
import { closeSync, ftruncateSync, mkdirSync, openSync, readSync, writeSync } from "node:fs";
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { buildMdSuperblock, type MdSuperblockOptions } from "./md-superblock.ts";

const MIB = 1024 * 1024;

export async function runHostTool(argv: readonly string[], stdin?: string): Promise<string> {
  const path = `${process.env["PATH"] ?? ""}:/usr/sbin:/sbin`;
  const child = Bun.spawn([...argv], {
    stdin: stdin === undefined ? "ignore" : Buffer.from(stdin),
    stdout: "pipe",
    stderr: "pipe",
    env: { ...process.env, PATH: path, LC_ALL: "C" },
  });
  const [out, err, code] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  if (code !== 0) throw new Error(`${argv.join(" ")}: exit ${code}\n${out}${err}`);
  return out;
}

/** Creates a sparse raw image, replacing any existing file. */
export function createRawImage(path: string, sizeMiB: number): string {
  mkdirSync(dirname(path), { recursive: true });
  const file = openSync(path, "w");
  ftruncateSync(file, sizeMiB * MIB);
  closeSync(file);
  return path;
}

/**
 * Creates a qcow2 image. With `backing` it is an overlay, which takes all writes and leaves the backing image
 * unchanged.
 */
export async function createQcow2Image(
  path: string,
  options: { readonly sizeMiB?: number; readonly backing?: string; readonly backingFormat?: "raw" | "qcow2" },
): Promise<string> {
  mkdirSync(dirname(path), { recursive: true });
  const backing = options.backing === undefined ? [] : ["-b", options.backing, "-F", options.backingFormat ?? "qcow2"];
  const size = options.sizeMiB === undefined ? [] : [`${options.sizeMiB}M`];
  await runHostTool(["qemu-img", "create", "-q", "-f", "qcow2", ...backing, path, ...size]);
  return path;
}

/** Returns the SHA-256 of a file. For a raw image, that is the hash of the whole disk as the guest sees it. */
export function hashDiskImage(path: string): string {
  const hash = createHash("sha256");
  const buffer = Buffer.alloc(4 * MIB);
  const file = openSync(path, "r");
  try {
    for (let count = readSync(file, buffer); count > 0; count = readSync(file, buffer))
      hash.update(buffer.subarray(0, count));
  } finally {
    closeSync(file);
  }
  return hash.digest("hex");
}

export function writeImageBytes(path: string, offset: number, bytes: Uint8Array): void {
  const file = openSync(path, "r+");
  try {
    writeSync(file, bytes, 0, bytes.length, offset);
  } finally {
    closeSync(file);
  }
}

export function readImageBytes(path: string, offset: number, length: number): Buffer {
  const buffer = Buffer.alloc(length);
  const file = openSync(path, "r");
  try {
    readSync(file, buffer, 0, length, offset);
  } finally {
    closeSync(file);
  }
  return buffer;
}

export type FixtureFilesystem = "ext4" | "xfs" | "vfat" | "btrfs" | "swap";

/** Creates a labeled filesystem on the whole disk, to represent someone's old data. */
export async function makeFilesystem(path: string, filesystem: FixtureFilesystem, label = "OLD-DATA"): Promise<void> {
  const argv: Readonly<Record<FixtureFilesystem, readonly string[]>> = {
    ext4: ["mkfs.ext4", "-q", "-F", "-L", label, path],
    xfs: ["mkfs.xfs", "-q", "-f", "-L", label, path],
    vfat: ["mkfs.vfat", "-n", label.slice(0, 11), path],
    btrfs: ["mkfs.btrfs", "-q", "-f", "-L", label, path],
    swap: ["mkswap", "-q", "-L", label, path],
  };
  await runHostTool(argv[filesystem]);
}

/** Creates a GPT with one Linux data partition that spans the disk. */
export async function makePartitionTable(path: string): Promise<void> {
  await runHostTool(["sfdisk", "--quiet", path], "label: gpt\n,,L\n");
}

/** Creates a GPT with one partition, and an ext4 filesystem in it. sfdisk starts the partition 1 MiB into the disk. */
export async function makeFilesystemInPartition(path: string, sizeMiB: number): Promise<void> {
  await makePartitionTable(path);
  await runHostTool(["mkfs.ext4", "-q", "-F", "-E", `offset=${MIB}`, path, `${(sizeMiB - 2) * 1024}k`]);
}

/**
 * Makes the disks members of a foreign array, with valid superblocks that a kernel would assemble if allowed to.
 * `paths` are in role order, and all disks must have the same size.
 */
export function makeForeignArray(
  paths: readonly string[],
  options: { readonly name: string; readonly level: number; readonly sizeMiB: number; readonly host?: string },
): void {
  const setUuid = createHash("sha256").update(`${options.name}${paths.join()}`).digest().subarray(0, 16);
  paths.forEach((path, role) => {
    const member: MdSuperblockOptions = {
      name: `${options.host ?? "otherhost"}:${options.name}`,
      level: options.level,
      members: paths.length,
      role,
      setUuid,
      deviceUuid: createHash("sha256").update(`${path}${role}`).digest().subarray(0, 16),
      deviceBytes: options.sizeMiB * MIB,
    };
    writeImageBytes(path, 4096, buildMdSuperblock(member));
  });
}
