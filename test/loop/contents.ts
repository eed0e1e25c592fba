/**
 * A catalog of everything that counts as data on a disk. Each entry is written by its real tool, or byte by byte
 * (signatures.ts).
 */
import { spawnSync } from "node:child_process";
import { closeSync, fsyncSync, openSync, writeSync } from "node:fs";
import { buildMdSuperblock, mdSuperblockOffset } from "../qemu/harness/md-superblock.ts";
import type { SignatureBytes } from "./signatures.ts";
import {
  ataRaidSignatures,
  bcacheSignature,
  bluestoreSignature,
  btrfsSignature,
  ddfSignature,
  drbdSignature,
  luksSignature,
  lvmSignature,
  md090Signature,
  ntfsSignature,
  zfsLabelSignatures,
} from "./signatures.ts";
import type { LoopDevice } from "./loop-device.ts";
import { runOrThrow } from "./loop-device.ts";

export interface DiskContentFixture {
  /** The signature types that the refusal must name, as wipefs and blkid report them. */
  readonly types: readonly string[];
  /** The disk size to use. The default is 24 MiB. */
  readonly sizeMib?: number;
  /** Programs that this machine may lack. */
  readonly needs?: readonly string[];
  readonly make: (device: LoopDevice, sizeBytes: number) => void;
}

const MIB = 1024 * 1024;

/** Writes signature bytes through the device node, so that the next reader sees them. */
export function writeSignatureBytes(path: string, sizeBytes: number, imprints: readonly SignatureBytes[]): void {
  const file = openSync(path, "r+");
  for (const { offset, bytes } of imprints)
    writeSync(file, bytes, 0, bytes.length, offset < 0 ? sizeBytes + offset : offset);
  fsyncSync(file);
  closeSync(file);
}

const fromBytes =
  (types: readonly string[], bytesOf: (sizeBytes: number) => readonly SignatureBytes[]) =>
  (sizeMib = 24): DiskContentFixture => ({
    types,
    sizeMib,
    make: ({ path }, sizeBytes) => writeSignatureBytes(path, sizeBytes, bytesOf(sizeBytes)),
  });

const fromTool = (types: readonly string[], ...argv: readonly string[]): DiskContentFixture => ({
  types,
  needs: [argv[0] ?? ""],
  make: ({ path }) => void runOrThrow(...argv, path),
});

const mdMember = (version: "1.0" | "1.1" | "1.2"): DiskContentFixture => ({
  types: ["linux_raid_member"],
  make: ({ path }, deviceBytes) => {
    const ids = { setUuid: new Uint8Array(16).fill(7), deviceUuid: new Uint8Array(16).fill(9) };
    const member = { name: "otherhost:old", level: 1, members: 2, role: 0, version, deviceBytes, ...ids };
    writeSignatureBytes(path, deviceBytes, [{ offset: mdSuperblockOffset(member), bytes: buildMdSuperblock(member) }]);
  },
});

/** Writes a partition table with sfdisk. `lines` has one entry per partition. */
function partition(path: string, label: "gpt" | "dos", ...lines: readonly string[]): void {
  const result = spawnSync("sfdisk", ["--quiet", path], { input: [`label: ${label}`, ...lines, ""].join("\n") });
  if (result.status !== 0) throw new Error(`sfdisk: ${String(result.stderr)}`);
  // partx registers the partitions on kernels that do not read partition tables themselves.
  spawnSync("partx", ["--update", path]);
}

/**
 * Puts content in an 80 MiB partition. ZFS needs at least 64 MiB, and libblkid does not look for it on smaller devices.
 */
function inPartition(types: readonly string[], fill: (path: string, sizeBytes: number) => void): DiskContentFixture {
  return {
    types,
    sizeMib: 96,
    needs: ["sfdisk"],
    make: ({ path }) => {
      partition(path, "gpt", "start=1MiB, size=80MiB");
      fill(`${path}p1`, 80 * MIB);
      runOrThrow("sync", path);
    },
  };
}

/** Formats the device with the real cryptsetup, using the cheapest key derivation. */
function encrypt(path: string): void {
  const cost = ["--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000"];
  const argv = ["-q", "luksFormat", "--type", "luks2", ...cost, path, "-"];
  const result = spawnSync("cryptsetup", argv, { input: "throw-away" });
  if (result.status !== 0) throw new Error(`cryptsetup: ${String(result.stderr)}`);
}

const zero = (path: string, countMib: number): void =>
  void runOrThrow("dd", "if=/dev/zero", `of=${path}`, "bs=1M", `count=${countMib}`, "conv=notrunc,fsync");

export const diskContentFixtures: Readonly<Record<string, DiskContentFixture>> = {
  ext4: fromTool(["ext4"], "mkfs.ext4", "-q", "-F", "-L", "photos"),
  xfs: { ...fromTool(["xfs"], "mkfs.xfs", "-q", "-f"), sizeMib: 320 },
  btrfs: fromBytes(["btrfs"], btrfsSignature)(128),
  FAT: fromTool(["vfat"], "mkfs.vfat", "-n", "CAMERA"),
  NTFS: fromBytes(["ntfs"], ntfsSignature)(),
  swap: fromTool(["swap"], "mkswap", "-q"),
  "swap of a hibernated system": {
    types: ["swsuspend"],
    needs: ["mkswap"],
    make: ({ path }, sizeBytes) => {
      runOrThrow("mkswap", "-q", path);
      writeSignatureBytes(path, sizeBytes, [{ offset: 4096 - 10, bytes: new TextEncoder().encode("S1SUSPEND\0") }]);
    },
  },
  "a physical volume of LVM": fromBytes(["LVM2_member"], lvmSignature)(),
  "LUKS 1": fromBytes(["crypto_LUKS"], () => luksSignature(1))(),
  "LUKS 2": fromBytes(["crypto_LUKS"], () => luksSignature(2))(),
  "LUKS 2 as cryptsetup makes it": { types: ["crypto_LUKS"], needs: ["cryptsetup"], make: ({ path }) => encrypt(path) },
  "LUKS 2 of which only the second header is left": {
    types: ["crypto_LUKS"],
    needs: ["cryptsetup"],
    make: ({ path }, sizeBytes) => {
      encrypt(path);
      writeSignatureBytes(path, sizeBytes, [{ offset: 0, bytes: new Uint8Array(16_384) }]);
    },
  },
  "a member of an md 0.90 array": fromBytes(["linux_raid_member"], md090Signature)(),
  "a member of an md 1.0 array": mdMember("1.0"),
  "a member of an md 1.1 array": mdMember("1.1"),
  "a member of an md 1.2 array": mdMember("1.2"),
  "a member of an md 1.0 mirror with ext4 inside": {
    types: ["linux_raid_member", "ext4"],
    needs: ["mkfs.ext4"],
    make: (device, sizeBytes) => {
      runOrThrow("mkfs.ext4", "-q", "-F", device.path, "16M");
      mdMember("1.0").make(device, sizeBytes);
    },
  },
  "a member of a DDF container": fromBytes(["ddf_raid_member"], ddfSignature)(),
  "ATA-RAID of Intel": fromBytes(["isw_raid_member"], ataRaidSignatures.isw)(),
  "ATA-RAID of LSI": fromBytes(["lsi_mega_raid_member"], ataRaidSignatures.lsi)(),
  "ATA-RAID of Promise": fromBytes(["promise_fasttrack_raid_member"], ataRaidSignatures.promise)(),
  "all four labels of ZFS": fromBytes(["zfs_member"], (size) => zfsLabelSignatures(size, ["L0", "L1", "L2", "L3"]))(64),
  "labels of ZFS at the end only": fromBytes(["zfs_member"], (size) => zfsLabelSignatures(size, ["L2", "L3"]))(64),
  "labels of ZFS under a newer ext4": {
    sizeMib: 64,
    types: ["ext4", "zfs_member"],
    needs: ["mkfs.ext4"],
    make: ({ path }, sizeBytes) => {
      writeSignatureBytes(path, sizeBytes, zfsLabelSignatures(sizeBytes, ["L2", "L3"]));
      runOrThrow("mkfs.ext4", "-q", "-F", path, "48M");
    },
  },
  "the backing device of bcache": fromBytes(["bcache"], () => bcacheSignature(1))(),
  "the cache of bcache": fromBytes(["bcache"], () => bcacheSignature(3))(),
  "Ceph bluestore": fromBytes(["ceph_bluestore"], bluestoreSignature)(),
  DRBD: fromBytes(["drbd"], drbdSignature)(),
  "an ISO image": {
    types: ["iso9660"],
    needs: ["xorriso"],
    make: ({ path, file }) => {
      const iso = `${file}.iso`;
      runOrThrow("xorriso", "-as", "mkisofs", "-quiet", "-V", "RESCUE", "-o", iso, import.meta.dir);
      runOrThrow("dd", `if=${iso}`, `of=${path}`, "bs=1M", "conv=notrunc,fsync");
      runOrThrow("rm", iso);
    },
  },
  "an ISO image that is a stick too": {
    types: ["gpt", "iso9660"],
    needs: ["xorriso", "sfdisk"],
    make: (device, sizeBytes) => {
      diskContentFixtures["an ISO image"]?.make(device, sizeBytes);
      // The ISO volume descriptor starts at 32 KiB, which leaves space for a partition table before it, as in hybrid
      // images.
      partition(device.path, "gpt", "start=1MiB, size=8MiB");
    },
  },
  "an empty GPT": { types: ["gpt"], needs: ["sfdisk"], make: ({ path }) => partition(path, "gpt") },
  "a GPT of which only the backup header is left": {
    types: ["gpt"],
    needs: ["sfdisk"],
    make: ({ path }) => {
      partition(path, "gpt", "start=1MiB, size=20MiB");
      zero(path, 22);
      spawnSync("partx", ["--delete", path]);
    },
  },
  "a partition without anything in it": {
    types: ["gpt"],
    needs: ["sfdisk"],
    make: ({ path }) => partition(path, "gpt", "start=1MiB, size=20MiB"),
  },
  "a protective MBR without a GPT": {
    types: ["PMBR"],
    needs: ["sfdisk"],
    make: ({ path }, sizeBytes) => {
      partition(path, "gpt", "start=1MiB, size=20MiB");
      spawnSync("partx", ["--delete", path]);
      const table = new Uint8Array(33 * 512);
      writeSignatureBytes(path, sizeBytes, [
        { offset: 512, bytes: table },
        { offset: -table.length, bytes: table },
      ]);
    },
  },
  "ext4 on the whole disk over a GPT of which the backup is left": {
    types: ["ext4", "gpt"],
    sizeMib: 64,
    needs: ["sfdisk", "mkfs.ext4"],
    make: ({ path }) => {
      partition(path, "gpt", "start=1MiB, size=20MiB");
      spawnSync("partx", ["--delete", path]);
      zero(path, 2);
      runOrThrow("mkfs.ext4", "-q", "-F", "-E", "nodiscard", path, "60M");
    },
  },
  "two partitions at odd sectors": {
    types: ["gpt", "ext4", "swap"],
    sizeMib: 64,
    needs: ["sfdisk", "mkfs.ext4", "mkswap"],
    make: ({ path }) => {
      partition(path, "gpt", "start=4567, size=40001", "start=50001, size=30001");
      runOrThrow("mkfs.ext4", "-q", "-F", `${path}p1`);
      runOrThrow("mkswap", "-q", `${path}p2`);
      runOrThrow("sync", path);
    },
  },
  "an EFI system partition alone": {
    types: ["gpt", "vfat"],
    sizeMib: 96,
    needs: ["sfdisk", "mkfs.vfat"],
    make: ({ path }) => {
      partition(path, "gpt", "start=1MiB, size=64MiB, type=uefi");
      runOrThrow("mkfs.vfat", `${path}p1`);
      runOrThrow("sync", path);
    },
  },
  MBR: {
    types: ["dos"],
    needs: ["sfdisk"],
    make: ({ path }) => partition(path, "dos", "start=2048, size=40960, type=83"),
  },
  "MBR with logical partitions": {
    sizeMib: 64,
    types: ["dos", "ext4"],
    needs: ["sfdisk", "mkfs.ext4"],
    make: ({ path }) => {
      partition(
        path,
        "dos",
        "start=2048, size=8192, type=83",
        "start=16384, size=65536, type=5",
        "start=18432, size=40960, type=83",
      );
      // `partx --update` stops at a gap in the partition numbers.
      spawnSync("partx", ["--add", "--nr", "5:5", path]);
      runOrThrow("mkfs.ext4", "-q", "-F", "-L", "logical", `${path}p5`);
    },
  },
  "a filesystem in a partition": inPartition(["gpt", "ext4"], (path) => void runOrThrow("mkfs.ext4", "-q", "-F", path)),
  "an md member in a partition": inPartition(["gpt", "linux_raid_member"], (path, size) =>
    writeSignatureBytes(path, size, md090Signature(size)),
  ),
  "a physical volume in a partition": inPartition(["gpt", "LVM2_member"], (path, size) =>
    writeSignatureBytes(path, size, lvmSignature()),
  ),
  "labels of ZFS at the end of a partition": inPartition(["gpt", "zfs_member"], (path, size) =>
    writeSignatureBytes(path, size, zfsLabelSignatures(size, ["L2", "L3"])),
  ),
};
