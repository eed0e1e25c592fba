/**
 * Inspects a disk after a power loss as the next boot would: Corium's own inventory and planner read the output of the
 * real tools, which run on a disk image. Nothing is mounted and no device is created.
 */
import { Database } from "bun:sqlite";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type PartitionRole, SYSTEM_PARTITIONS } from "../../../boot/layout.ts";
import { readDiskInventory } from "../../../disks/read-inventory.ts";
import type { DiskInventory } from "../../../lib/core/disk.ts";
import type { FakeHost, FakeProgram } from "../../support/fake-host.ts";
import { fakeHost } from "../../support/fake-host.ts";
import { readImageBytes } from "./disk.ts";
import { type GptPartition, readGpt } from "./gpt.ts";
import type { DiskImageView } from "./replayed-image.ts";

const MIB = 1024 * 1024;
const PATH = `${process.env["PATH"] ?? ""}:/usr/sbin:/sbin`;

export interface HostToolResult {
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export function runHostToolSync(...argv: readonly string[]): HostToolResult {
  const [program = "", ...rest] = argv;
  const result = spawnSync(program, rest, { env: { PATH, LC_ALL: "C" }, maxBuffer: 64 * MIB });
  return { exitCode: result.status, stdout: result.stdout.toString("utf8"), stderr: result.stderr.toString("utf8") };
}

export interface ReplayedDisk {
  readonly serial: string;
  readonly view: DiskImageView;
}

/** Returns the GPT entry of the installed system's partition with this role. */
export function findSystemPartition(disk: DiskImageView, role: PartitionRole): GptPartition {
  const table = readGpt(disk.read, disk.sizeBytes);
  const wanted = SYSTEM_PARTITIONS.find((each) => each.role === role)?.number;
  const found = (table.primary ?? table.backup ?? []).find(({ number }) => number === wanted);
  if (found === undefined) throw new Error(`there is no partition ${wanted}`);
  return found;
}

export function viewSystemPartition(disk: DiskImageView, role: PartitionRole): DiskImageView {
  const { startBytes, sizeBytes } = findSystemPartition(disk, role);
  return disk.part(startBytes, sizeBytes);
}

/** Returns the data area of a small mirror's member, which follows the md superblock. */
export const viewMirrorMemberData = (disk: DiskImageView): DiskImageView => disk.part(MIB, disk.sizeBytes - MIB);

/** Renders lsblk's output, with the partitions that a kernel booted with `gpt` sees and the names that udev reads. */
function renderLsblkOutput(disks: readonly ReplayedDisk[]): string {
  const node = (path: string, type: string, size: number) => ({
    path,
    kname: path.slice("/dev/".length),
    type,
    size,
    "log-sec": 512,
    "phy-sec": 512,
    subsystems: "block:virtio:pci",
    mountpoints: [],
  });
  const blockdevices = disks.map(({ serial, view }, index) => {
    const path = pathOf(index);
    const gpt = readGpt(view.read, view.sizeBytes);
    const children = (gpt.primary ?? gpt.backup ?? []).map((part) => ({
      ...node(`${path}${part.number}`, "part", part.sizeBytes),
      partn: part.number,
      partuuid: gpt.hasMbr ? part.partUuid : null,
      partlabel: gpt.hasMbr ? part.name : null,
    }));
    return { ...node(path, "disk", view.sizeBytes), serial, ...(children.length === 0 ? {} : { children }) };
  });
  return JSON.stringify({ blockdevices });
}

const pathOf = (index: number): string => `/dev/vd${"abcdefgh"[index]}`;

/**
 * Creates a fake host that has these disks. Partitions show no signatures, because they do not affect decisions about a
 * disk with a partition table.
 */
export function createHostWithDiskImages(disks: readonly ReplayedDisk[], directory: string): FakeHost {
  mkdirSync(directory, { recursive: true });
  const images = new Map(
    disks.map(({ view }, index) => {
      // Signatures are at the ends of a disk: the first MiB holds the GPT and the md and filesystem superblocks, and
      // the last holds the backup GPT.
      const isEdge = (offset: number): boolean => offset < 4 * MIB || offset >= view.sizeBytes - MIB;
      return [pathOf(index), view.extract(join(directory, `disk${index}.raw`), isEdge)];
    }),
  );
  const onImage: FakeProgram = ({ argv }) => {
    const image = images.get(argv.at(-1) ?? "");
    return image === undefined ? { exitCode: 2 } : runHostToolSync(...argv.slice(0, -1), image);
  };
  return fakeHost({
    programs: {
      lsblk: () => renderLsblkOutput(disks),
      udevadm: () => "",
      wipefs: (request, fake) => (images.has(request.argv.at(-1) ?? "") ? onImage(request, fake) : ""),
      blkid: onImage,
      mdadm: onImage,
      dd: ({ argv }) => {
        if (argv.includes("of=/dev/null")) return "";
        const image = images.get((argv[1] ?? "").replace("if=", ""));
        return image === undefined ? { exitCode: 1 } : readImageBytes(image, 0, 512).toString("latin1");
      },
    },
  });
}

export async function readInventoryOrThrow(host: FakeHost): Promise<DiskInventory> {
  const read = await readDiskInventory(host, { mode: "live" });
  if (!read.ok) throw new Error(read.error.message);
  return read.value;
}

/** A feature bit in the ext4 superblock (kernel: Documentation/filesystems/ext4, "Super Block"). */
const METADATA_CSUM = 0x400;
const CHECKSUM_AT = 0x3fc;
const EXT4_MAGIC = 0xef53;

/** Computes CRC-32C as ext4 does, without the final inversion. */
function crc32c(bytes: Uint8Array): number {
  let sum = 0xffffffff;
  for (const byte of bytes) {
    sum ^= byte;
    for (let bit = 0; bit < 8; bit += 1) sum = (sum & 1) === 1 ? (sum >>> 1) ^ 0x82f63b78 : sum >>> 1;
  }
  return sum >>> 0;
}

/** Returns the label in the ext4 superblock, or undefined if there is no valid superblock. */
export function readExt4Label(view: DiskImageView): string | undefined {
  const block = view.read(1024, 1024);
  if (block.readUInt16LE(0x38) !== EXT4_MAGIC) return undefined;
  // The node's blkid (util-linux 2.41) ignores a superblock with a wrong checksum, which results from a half-finished
  // write.
  const hasChecksum = (block.readUInt32LE(0x64) & METADATA_CSUM) !== 0;
  if (hasChecksum && block.readUInt32LE(CHECKSUM_AT) !== crc32c(block.subarray(0, CHECKSUM_AT))) return undefined;
  return block.toString("latin1", 0x78, 0x88).replace(/\0.*$/s, "");
}

/**
 * Replays the ext4 journal as a boot does, and then requires a clean filesystem. Returns the problems that e2fsck
 * found.
 */
export function checkExt4(view: DiskImageView, image: string): readonly string[] {
  view.extract(image);
  const replayed = runHostToolSync("e2fsck", "-p", image);
  if ((replayed.exitCode ?? 8) > 1) return [`e2fsck -p: ${replayed.stdout}${replayed.stderr}`];
  const checked = runHostToolSync("e2fsck", "-fn", image);
  return checked.exitCode === 0 ? [] : [`e2fsck -fn: ${checked.stdout}${checked.stderr}`];
}

/** Extracts a file from an ext4 image and returns its content, or undefined if it does not exist. */
export function extractExt4File(image: string, path: string, to: string): Buffer | undefined {
  rmSync(to, { force: true });
  runHostToolSync("debugfs", "-R", `dump ${path} ${to}`, image);
  return existsSync(to) ? readFileSync(to) : undefined;
}

/**
 * Runs SQLite's integrity check on the database in a state partition, with the WAL that the power loss left. Returns
 * "ok" or the problem.
 */
export function checkImageDatabase(image: string, directory: string, subdirectory = ""): string {
  const path = join(directory, "corium.db");
  for (const suffix of ["-wal", "-shm"]) rmSync(`${path}${suffix}`, { force: true });
  if (extractExt4File(image, `${subdirectory}/corium.db`, path) === undefined) return "state database not found";
  extractExt4File(image, `${subdirectory}/corium.db-wal`, `${path}-wal`);
  try {
    const database = new Database(path);
    const { integrity_check: integrity } = database.query("PRAGMA integrity_check").get() as {
      integrity_check: string;
    };
    database.close();
    return integrity;
  } catch (error) {
    return String(error);
  }
}
