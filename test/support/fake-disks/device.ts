/** A simulated block device, and the format of what is stored on it. */
import type { DiskAreaContent, VolatileDisk } from "./volatile-disk.ts";

export interface FakePartition {
  readonly number: number;
  readonly startBytes: number;
  readonly sizeBytes: number;
  readonly type: string;
  readonly uuid: string;
  readonly name: string;
}

export interface FakePartitionTable {
  readonly guid: string;
  readonly partitions: readonly FakePartition[];
}

export interface FakeSignature {
  readonly type: string;
  readonly uuid?: string | undefined;
  readonly label?: string | undefined;
}

export interface FakeMdSuperblock {
  readonly uuid: string;
  readonly name: string;
  readonly level: string;
  readonly role: number;
  readonly devices: number;
  readonly hasRunAlone?: boolean;
}

export interface FakeDiskFile {
  /** The file's bytes as Latin-1. */
  readonly content: string;
  readonly mode?: number;
}

export const MD_DATA_OFFSET_BYTES = 1024 * 1024;
export const TORN_WRITE = "torn";

/** A region on one disk, or the same region on each member of an array. */
export class FakeBlockDevice {
  readonly path: string;
  readonly kernelName: string;
  readonly type: "disk" | "part" | "raid1" | "crypt" | "dm";
  /** The devices that this one is made of. */
  readonly parents: readonly FakeBlockDevice[];
  readonly disks: readonly VolatileDisk[];
  readonly base: number;
  readonly sizeBytes: number;
  readonly #partition: FakePartition | undefined;

  constructor(
    name: string,
    type: FakeBlockDevice["type"],
    on: VolatileDisk | FakeBlockDevice[],
    offsetBytes = 0,
    partition?: FakePartition,
  ) {
    this.path = type === "crypt" || type === "dm" ? `/dev/mapper/${name}` : `/dev/${name}`;
    this.type = type;
    this.parents = Array.isArray(on) ? on : [];
    this.kernelName = type === "dm" ? `dm-${this.parents[0]?.kernelName.slice("md".length)}` : name;
    this.disks = Array.isArray(on) ? on.flatMap(({ disks }) => disks) : [on];
    this.base = (this.parents[0]?.base ?? 0) + offsetBytes;
    this.sizeBytes = partition?.sizeBytes ?? ((this.parents[0] ?? this.disks[0])?.sizeBytes ?? 0) - offsetBytes;
    this.#partition = partition;
  }

  /** Reads from the first disk. A lagging member of an array is synced with the first when the array starts. */
  read<T>(area: string): T | undefined {
    return this.disks[0]?.read(`${this.base}:${area}`) as T | undefined;
  }

  write(area: string, content: DiskAreaContent, owner?: string): void {
    for (const disk of this.disks) disk.write(`${this.base}:${area}`, content, owner);
  }

  /** Sets durable content without counting as a write. */
  put(area: string, value: unknown): void {
    for (const disk of this.disks) disk.put(`${this.base}:${area}`, value);
  }

  erase(...areas: readonly string[]): void {
    for (const area of areas) if (this.read(area) !== undefined) this.write(area, { value: null });
  }

  flush(): void {
    for (const disk of this.disks) disk.flush();
  }

  /** The filesystem's superblock. `run` links it to everything else that the same mkfs run wrote. */
  get filesystem() {
    return this.read<FakeSignature & { readonly run: number }>("super");
  }

  get isFilesystemIntact(): boolean {
    return this.filesystem !== undefined && this.read("body") === this.filesystem.run;
  }

  get md(): FakeMdSuperblock | undefined {
    return this.read("md");
  }

  /** The first undamaged copy of the GPT. */
  get gpt(): FakePartitionTable | undefined {
    const copies = ["table", "backup-table"].map((area) => this.read<FakePartitionTable | string>(area));
    return copies.find((copy) => typeof copy === "object");
  }

  /** The table as sfdisk and blkid see it. They need the protective MBR. */
  get table(): FakePartitionTable | undefined {
    return this.read("pmbr") === true ? this.gpt : undefined;
  }

  /** The partition as udev sees it. udev reads partition names only from an intact table. */
  get partition(): FakePartition | undefined {
    return this.disks[0]?.read("0:pmbr") === true ? this.#partition : undefined;
  }

  /** Returns what dd has written, by offset. */
  extents(): (readonly [number, string])[] {
    return this.#list<string>("raw+").map(([offset, content]) => [Number(offset), content] as const);
  }

  /** The superblock is one sector and is written atomically, but the rest spans many and can be torn. */
  makeFilesystem(signature: FakeSignature): void {
    const run = 1 + Math.max(...this.disks.map(({ writes }) => writes));
    this.write("body", { value: run, torn: TORN_WRITE });
    this.write("super", { value: { ...signature, run } });
  }

  /** Returns the files by their path relative to the filesystem's root. */
  files(): Map<string, FakeDiskFile> {
    const stored = this.#list<FakeDiskFile>(`file:${this.filesystem?.run}:`);
    const exchanges = this.#exchanges();
    return new Map(stored.map(([path, file]) => [exchanges.reduce(swapDirectory, path), file]));
  }

  /** Returns the area that holds a file. It stays the same when the file's directory is exchanged with another. */
  fileArea(path: string): string {
    return `file:${this.filesystem?.run}:${this.#exchanges().reduceRight(swapDirectory, path)}`;
  }

  readFile(path: string): string | undefined {
    return this.read<FakeDiskFile>(this.fileArea(path))?.content;
  }

  putFile(path: string, content: string): void {
    this.put(this.fileArea(path), { content });
  }

  putFilesystem(signature: FakeSignature, files: Readonly<Record<string, string>> = {}): void {
    this.makeFilesystem(signature);
    this.flush();
    for (const [path, content] of Object.entries(files)) this.putFile(path, content);
  }

  exchangeDirectories(a: string, b: string, owner: string): void {
    this.write(`exchanges:${this.filesystem?.run}`, { value: [...this.#exchanges(), [a, b]] }, owner);
  }

  #exchanges(): readonly (readonly [string, string])[] {
    return this.read(`exchanges:${this.filesystem?.run}`) ?? [];
  }

  #list<T>(prefix: string): [string, T][] {
    return (this.disks[0]?.list(`${this.base}:${prefix}`) ?? []) as [string, T][];
  }
}

function swapDirectory(path: string, [a, b]: readonly [string, string]): string {
  if (path.startsWith(`${a}/`)) return b + path.slice(a.length);
  return path.startsWith(`${b}/`) ? a + path.slice(b.length) : path;
}
