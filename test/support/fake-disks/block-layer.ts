/** Simulates the kernel's view of a machine's disks since boot: partitions, arrays, mappings and mounts. */
import { FakeBlockDevice, type FakeSignature, MD_DATA_OFFSET_BYTES } from "./device.ts";
import type { UnflushedWriteFate, VolatileDisk } from "./volatile-disk.ts";

export interface FakeMount {
  readonly device: FakeBlockDevice;
  readonly point: string;
  /** Another path under which this mount is reachable. */
  readonly alias?: string;
}

export type FakeMemberState = "in_sync" | "spare" | "faulty";

export interface FakeRunningArray {
  readonly device: FakeBlockDevice;
  readonly uuid: string;
  /** The members by kernel name. A pulled disk stays a member until it is removed. */
  readonly members: Map<string, FakeMemberState>;
  /** True until the first write. Such an array does not resync. */
  isAutoReadOnly: boolean;
  mapping?: FakeBlockDevice;
}

export class SimulatedBlockLayer {
  readonly disks: readonly VolatileDisk[];
  /** Descriptions of the forbidden actions that were observed. */
  readonly violations: string[] = [];
  /** The LUKS headers by device path. ../fake-cryptsetup/ writes them, always durably. */
  luksHeaders: Map<string, Omit<FakeSignature, "type">> = new Map();
  readonly mappings = new Map<string, FakeBlockDevice>();
  arrays: FakeRunningArray[] = [];
  mounts: FakeMount[] = [];
  /** If true, the tools do not flush, so their caller must. md always flushes because it is part of the kernel. */
  isLazy = false;
  /** For a tool that syncs between stages, the number of stages that complete before a power loss interrupts it. */
  tearStage = 0;
  /** If true, a power loss can damage even the single sector of an MBR. */
  tearsMbr = false;
  /** With `gpt` on its command line the kernel needs no MBR and uses the backup table if the primary is damaged. */
  readsBackup = true;
  /** Each attached disk's device and its partitions, as the kernel last read them. */
  readonly attached = new Map<VolatileDisk, readonly FakeBlockDevice[]>();

  constructor(disks: readonly VolatileDisk[], names: readonly string[] = []) {
    this.disks = disks;
    disks.forEach((disk, at) => this.attach(disk, names[at] ?? `sd${"abcdefgh"[at]}`));
  }

  /** Attaches a disk, or reads the partition table of an attached one again. */
  attach(disk: VolatileDisk, name: string): void {
    const whole = new FakeBlockDevice(name, "disk", disk);
    const table = this.readsBackup || whole.table === whole.read("table") ? whole.gpt : undefined;
    const partitions = (table?.partitions ?? []).map(
      (part) => new FakeBlockDevice(`${name}${part.number}`, "part", [whole], part.startBytes, part),
    );
    this.attached.set(disk, [whole, ...partitions]);
  }

  rereadTable({ type, disks, kernelName }: FakeBlockDevice): void {
    if (type === "disk") for (const disk of disks) this.attach(disk, kernelName);
  }

  /** Simulates a power loss after which the same devices return, as those of the system disks do. */
  restart(remains: () => UnflushedWriteFate = () => "lost"): void {
    for (const disk of this.disks) disk.powerCut(remains);
    this.mappings.clear();
    for (const array of this.arrays) delete array.mapping;
    this.mounts = [];
  }

  /** Simulates a power loss after which no array runs and the kernel finds the disks in a different order. */
  powerCut(remains: () => UnflushedWriteFate): void {
    this.restart(remains);
    this.arrays = [];
    const [order, devices] = [[...this.attached.keys()], this.wholeDisks()];
    this.attached.clear();
    [...order.slice(1), ...order.slice(0, 1)].forEach((disk, at) => this.attach(disk, devices[at]?.kernelName ?? ""));
  }

  devices(): readonly FakeBlockDevice[] {
    const all: FakeBlockDevice[] = [];
    for (const devices of this.attached.values()) all.push(...devices);
    // A mapping precedes its array, so that a search by filesystem UUID finds the mapping.
    for (const { device, mapping } of this.arrays) all.push(...(mapping ? [mapping] : []), device);
    for (const device of this.mappings.values()) all.push(device);
    return all;
  }

  wholeDisks(): readonly FakeBlockDevice[] {
    return this.devices().filter(({ type }) => type === "disk");
  }

  /** Finds a device by any of its paths. */
  find(path = ""): FakeBlockDevice | undefined {
    if (!path.startsWith("/dev/")) return undefined;
    for (const devices of this.attached.values()) for (const device of devices) if (device.path === path) return device;
    const all = this.devices();
    const named = all.find((device) => device.path === path);
    if (named !== undefined) return named;
    const [, kind, id = ""] = /^\/dev\/disk\/by-(\w+)\/(?:md-uuid-)?(.+)$/.exec(path) ?? [];
    if (kind === "id") return this.arrays.find(({ uuid }) => uuid === id)?.device;
    return all.find((device) => {
      if (kind === "partuuid") return device.partition?.uuid === id;
      return (this.luksHeaders.get(device.path) ?? device.filesystem)?.uuid === id && !this.holderOf(device);
    });
  }

  holderOf({ kernelName }: FakeBlockDevice): FakeRunningArray | undefined {
    return this.arrays.find(({ members }) => members.has(kernelName));
  }

  childrenOf(device: FakeBlockDevice, all = this.devices()): readonly FakeBlockDevice[] {
    const array = this.holderOf(device)?.device;
    return all.filter((each) => (each.type === "raid1" ? each === array : each.parents[0]?.path === device.path));
  }

  isBusy(device: FakeBlockDevice): boolean {
    return (
      this.mounts.some((mount) => mount.device.path === device.path) ||
      this.childrenOf(device).some((child) => child.type !== "part" || this.isBusy(child))
    );
  }

  /** Erases the signatures that wipefs, mkfs and sfdisk remove. */
  clearSignatures(device: FakeBlockDevice): void {
    device.erase("super", "pmbr", "table", "md", "backup-table");
    this.luksHeaders.delete(device.path);
  }

  /** Starts an array with the members that are present. A lagging member is brought up to date, as in a resync. */
  assemble(uuid: string, candidates = this.devices(), number = 127 - this.arrays.length): FakeRunningArray | undefined {
    const found = candidates
      .filter(({ md }) => md?.uuid === uuid)
      .sort((a, b) => (a.md?.role ?? 0) - (b.md?.role ?? 0));
    const device = new FakeBlockDevice(`md${number}`, "raid1", found, MD_DATA_OFFSET_BYTES);
    const [first, ...others] = device.disks;
    if (first === undefined) return undefined;
    const prefix = `${device.base}:`;
    for (const other of others) {
      for (const [area] of [...first.list(prefix), ...other.list(prefix)])
        if (!Bun.deepEquals(other.read(prefix + area), device.read(area)))
          other.write(prefix + area, { value: device.read(area) ?? null });
      other.flush();
    }
    const members = new Map(found.map(({ kernelName }) => [kernelName, "in_sync" as const]));
    this.arrays.push({ device, uuid, members, isAutoReadOnly: false });
    return this.arrays.at(-1);
  }

  /** Returns the disk contents that are visible, whether durable or not, without the remnants of an earlier mkfs. */
  visible(): unknown {
    const areas = this.disks.map((disk) => [
      disk.serial,
      disk.list("").filter(([name]) => !/:(file|body)\b/.test(name)),
    ]);
    const filesystems = this.devices()
      .filter((each) => each.filesystem !== undefined && this.holderOf(each) === undefined)
      .map(
        (each) =>
          [
            each.filesystem?.label ?? "",
            each.isFilesystemIntact,
            [...each.files()].map(([path, file]) => [`/${path}`, file]),
          ] as const,
      );
    return { areas, filesystems: filesystems.toSorted(([a], [b]) => (a < b ? -1 : 1)) };
  }

  /** Returns all state that a later run can depend on. */
  contents(): unknown {
    const running = [this.arrays.map(({ uuid }) => uuid), this.mounts.map(({ point }) => point)];
    return [running, this.disks.map((disk) => disk.contents())];
  }
}
