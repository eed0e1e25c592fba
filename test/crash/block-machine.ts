/**
 * Simulates a machine's block layer in memory: disks with volatile write caches, the kernel's view of them since boot,
 * and the util-linux, e2fsprogs, dosfstools and mdadm tools that Corium calls. Each tool flushes like the real one:
 * mkfs, wipefs, sfdisk and mdadm flush their writes (observed with strace), and `cp` and `umount` do not.
 */
import type { FakeHost, FakeProgram } from "../support/fake-host.ts";
import type { DiskAreaContent, UnflushedWriteFate, VolatileDisk } from "./volatile-disk.ts";

export interface FakePartitionTable {
  readonly guid: string;
  readonly partitions: readonly {
    readonly number: number;
    readonly startBytes: number;
    readonly sizeBytes: number;
    readonly type: string;
    readonly uuid: string;
    readonly name: string;
  }[];
}

/** A simulated filesystem's superblock. `run` links it to everything else that the same mkfs run wrote. */
export interface FakeSuperblock {
  readonly type: string;
  readonly run: number;
  readonly uuid?: string;
  readonly label?: string;
}

export interface FakeMdSuperblock {
  readonly uuid: string;
  readonly name: string;
  readonly level: string;
  readonly role: number;
  readonly devices: number;
}

/** A simulated device node: a region on one disk, or the same region on each member of an array. */
export interface FakeBlockDevice {
  readonly path: string;
  readonly kernelName: string;
  readonly type: string;
  readonly sizeBytes: number;
  readonly base: number;
  readonly disks: readonly VolatileDisk[];
}

export interface FakeMount {
  readonly device: FakeBlockDevice;
  readonly point: string;
  readonly type: string;
  /** Other paths under which this mount is reachable. */
  readonly aliases: readonly string[];
}

export interface FakeRunningArray {
  readonly kernelName: string;
  readonly uuid: string;
  readonly members: readonly FakeBlockDevice[];
}

export const MD_SUPERBLOCK_OFFSET_BYTES = 4096;
export const MD_DATA_OFFSET_BYTES = 1024 * 1024;
export const TORN_WRITE = "torn";

export class SimulatedBlockLayer {
  readonly disks: readonly VolatileDisk[];
  /** Descriptions of the forbidden actions that were observed. */
  readonly violations: string[] = [];
  /** If true, the tools do not flush, so their caller must. md always flushes because it is part of the kernel. */
  isLazy = false;
  /** For a tool that syncs between stages, the number of stages that complete before a power loss interrupts it. */
  tearStage = 0;
  readsBackup = true;
  arrays: FakeRunningArray[] = [];
  mounts: FakeMount[] = [];
  #order: readonly VolatileDisk[];
  /** The partition tables as the kernel last read them. */
  #tables = new Map<VolatileDisk, FakePartitionTable>();
  #published: string[] = [];
  #runs = 0;

  constructor(disks: readonly VolatileDisk[]) {
    this.disks = disks;
    this.#order = disks;
    this.#readTables();
  }

  /** Simulates a power loss. The write caches are lost and the next boot finds the disks in a different order. */
  powerCut(remains: () => UnflushedWriteFate): void {
    for (const disk of this.disks) disk.powerCut(remains);
    this.arrays = [];
    this.mounts = [];
    this.#order = [...this.#order.slice(1), ...this.#order.slice(0, 1)];
    this.#readTables();
  }

  /**
   * Returns the disk contents that are currently visible, whether durable or not. Remnants of an earlier mkfs are
   * excluded.
   */
  visible(): unknown {
    const areas = this.disks.map((disk) => {
      const names = disk.names().filter((name) => !/:(file|body)\b/.test(name));
      return [disk.serial, names.map((name) => [name, disk.read(name)])];
    });
    const filesystems = this.devices().flatMap((device) => {
      const found = readFakeSuperblock(device);
      if (found === undefined || this.holderOf(device) !== undefined) return [];
      return [
        [found.label ?? "", isFilesystemIntact(device) ? "whole" : "damaged", listFakeFilesystemFiles(device, found)],
      ];
    });
    return { areas, filesystems: filesystems.toSorted(([a], [b]) => (String(a) < String(b) ? -1 : 1)) };
  }

  contents(): unknown {
    const running = [this.arrays, this.mounts].map((all) =>
      all.map(({ ...each }) => ("point" in each ? each.point : each.uuid)),
    );
    return [running, this.disks.map((disk) => disk.contents())];
  }

  #readTables(): void {
    this.#tables = new Map();
    for (const disk of this.disks) this.readTable(disk);
  }

  /**
   * Reads the partition table as the kernel does. With `gpt` on its command line the kernel needs no MBR and uses the
   * backup table if the primary is damaged.
   */
  readTable(disk: VolatileDisk): void {
    const primary = disk.read("0:pmbr") === true ? disk.read("0:table") : undefined;
    const table = this.readsBackup ? readFakePartitionTable(disk) : isTable(primary) ? primary : undefined;
    if (table === undefined) this.#tables.delete(disk);
    else this.#tables.set(disk, table);
  }

  devices(): readonly FakeBlockDevice[] {
    const all = this.#order.flatMap((disk, at) => {
      const kernelName = `sd${"abcdefgh"[at]}`;
      const whole = {
        path: `/dev/${kernelName}`,
        kernelName,
        type: "disk",
        sizeBytes: disk.sizeBytes,
        base: 0,
        disks: [disk],
      };
      const parts = (this.#tables.get(disk)?.partitions ?? []).map((part): FakeBlockDevice => ({
        path: `/dev/${kernelName}${part.number}`,
        kernelName: `${kernelName}${part.number}`,
        type: "part",
        sizeBytes: part.sizeBytes,
        base: part.startBytes,
        disks: [disk],
      }));
      return [whole, ...parts];
    });
    const arrays = this.arrays.map((array): FakeBlockDevice => ({
      path: `/dev/${array.kernelName}`,
      kernelName: array.kernelName,
      type: "raid1",
      sizeBytes: (array.members[0]?.sizeBytes ?? 0) - MD_DATA_OFFSET_BYTES,
      base: MD_DATA_OFFSET_BYTES,
      disks: array.members.flatMap(({ disks }) => disks),
    }));
    return [...all, ...arrays];
  }

  tableOf(device: FakeBlockDevice): FakePartitionTable | undefined {
    const [disk] = device.disks;
    return device.type === "disk" && disk !== undefined ? this.#tables.get(disk) : undefined;
  }

  /** Returns the partition as udev sees it. udev reads partition names only from an intact table. */
  partitionOf(device: FakeBlockDevice): FakePartitionTable["partitions"][number] | undefined {
    const [disk] = device.disks;
    if (device.type !== "part" || disk?.read("0:pmbr") !== true) return undefined;
    return this.#tables.get(disk)?.partitions.find(({ startBytes }) => startBytes === device.base);
  }

  /** Finds a device by any of its paths. Returns undefined if there is no such device. */
  find(path: string): FakeBlockDevice | undefined {
    const partUuid = /^\/dev\/disk\/by-partuuid\/(.+)$/.exec(path)?.[1];
    const uuid = /^\/dev\/disk\/by-uuid\/(.+)$/.exec(path)?.[1];
    const array = /^\/dev\/disk\/by-id\/md-uuid-(.+)$/.exec(path)?.[1];
    return this.devices().find(
      (device) =>
        device.path === path ||
        (partUuid !== undefined && this.partitionOf(device)?.uuid === partUuid) ||
        (uuid !== undefined && readFakeSuperblock(device)?.uuid === uuid && !this.holderOf(device)) ||
        (array !== undefined &&
          this.arrays.some((each) => each.uuid === array && each.kernelName === device.kernelName)),
    );
  }

  holderOf(device: FakeBlockDevice): FakeRunningArray | undefined {
    return this.arrays.find(({ members }) => members.some(({ path }) => path === device.path));
  }

  isBusy(device: FakeBlockDevice): boolean {
    const parts = this.devices().filter(
      (each) => each.type === "part" && device.type === "disk" && each.disks[0] === device.disks[0],
    );
    return [device, ...parts].some(
      (each) => this.holderOf(each) !== undefined || this.mounts.some((mount) => mount.device.path === each.path),
    );
  }

  /**
   * Simulates mkfs. The previous content is lost. The superblock is one sector and is written atomically, but the rest
   * spans many and can be torn.
   */
  makeFilesystem(device: FakeBlockDevice, superblock: Omit<FakeSuperblock, "run">): void {
    const before = readFakeSuperblock(device);
    if (before !== undefined && listFakeFilesystemFiles(device, before).some(([path]) => path.startsWith("/precious")))
      this.violations.push(`${device.path}: made a filesystem over one that had data in it`);
    const run = (this.#runs += 1);
    writeDeviceArea(device, "body", { value: run, torn: TORN_WRITE });
    writeDeviceArea(device, "super", { value: { ...superblock, run } satisfies FakeSuperblock });
  }

  /** Writes the current state into the fake host's /sys, /dev and /proc. */
  publish(fake: FakeHost): void {
    for (const path of this.#published) fake.drop(path);
    const shown: [string, string][] = this.devices().map(({ kernelName }) => [
      `/sys/class/block/${kernelName}/dev`,
      "8:0\n",
    ]);
    for (const device of this.devices()) {
      const held = this.holderOf(device)?.kernelName;
      if (held !== undefined) shown.push([`/sys/class/block/${device.kernelName}/holders/${held}`, ""]);
      shown.push([device.path, ""]);
      const part = this.partitionOf(device);
      if (part !== undefined) shown.push([`/dev/disk/by-partuuid/${part.uuid}`, ""]);
    }
    for (const array of this.arrays) {
      shown.push(
        [`/dev/disk/by-id/md-uuid-${array.uuid}`, ""],
        [`/sys/block/${array.kernelName}/md/array_state`, "clean\n"],
      );
    }
    const lines = this.arrays.map(({ kernelName, members }) => {
      const list = members.map((member, at) => `${member.kernelName}[${at}]`).join(" ");
      return `${kernelName} : active raid1 ${list}\n      1 blocks super 1.2 [2/${members.length}] [UU]\n      \n`;
    });
    shown.push(["/proc/mdstat", `Personalities : [raid1]\n${lines.join("")}unused devices: <none>\n`]);
    for (const [path, content] of shown) fake.put(path, content);
    this.#published = shown.map(([path]) => path);
  }
}

export type FakeBlockTools = Readonly<Record<string, FakeProgram>>;

export const writeDeviceArea = (
  device: FakeBlockDevice,
  areaName: string,
  area: DiskAreaContent,
  owner?: string,
): void => {
  for (const disk of device.disks) disk.write(`${device.base}:${areaName}`, area, owner);
};
/**
 * Reads from the first disk. Real RAID 1 may read any member, but a lagging member is synced with the first when the
 * array starts.
 */
export const readDeviceArea = (device: FakeBlockDevice, areaName: string): unknown =>
  device.disks[0]?.read(`${device.base}:${areaName}`);

export const flushDevice = (device: FakeBlockDevice): void => {
  for (const disk of device.disks) disk.flush();
};

export function readFakeSuperblock(device: FakeBlockDevice): FakeSuperblock | undefined {
  const found = readDeviceArea(device, "super");
  return found === null ? undefined : (found as FakeSuperblock | undefined);
}

export const isFilesystemIntact = (device: FakeBlockDevice): boolean => {
  const found = readFakeSuperblock(device);
  return found !== undefined && readDeviceArea(device, "body") === found.run;
};

export const readFakeMdSuperblock = (device: FakeBlockDevice): FakeMdSuperblock | undefined =>
  (device.disks[0]?.read(`${device.base + MD_SUPERBLOCK_OFFSET_BYTES}:md`) ?? undefined) as
    FakeMdSuperblock | undefined;

/** Lists the files of the filesystem that is currently on the device. */
export function listFakeFilesystemFiles(
  device: FakeBlockDevice,
  found: FakeSuperblock,
): readonly (readonly [string, unknown])[] {
  const prefix = `${device.base}:file:${found.run}:`;
  return (device.disks[0]?.names() ?? [])
    .filter((name) => name.startsWith(prefix))
    .map((name) => [name.slice(prefix.length), device.disks[0]?.read(name)] as const);
}

/** Falls back to the backup GPT if the primary is damaged, as sfdisk and blkid do. */
export function readFakePartitionTable(disk: VolatileDisk): FakePartitionTable | undefined {
  const valid = ["0:table", "end:table"].map((name) => disk.read(name)).find((found) => isTable(found));
  return valid as FakePartitionTable | undefined;
}

const isTable = (found: unknown): found is FakePartitionTable => typeof found === "object" && found !== null;
