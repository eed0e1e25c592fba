/**
 * Simulates a disk with a volatile write cache. A write is durable only once it has reached the disk and the disk was
 * flushed afterwards. Content is stored as named areas, such as `0:table` or `1048576:super`, rather than as bytes.
 */

/** What a power loss does to an unflushed write. An area that cannot be torn is either lost or kept. */
export type UnflushedWriteFate = "lost" | "kept" | "torn";

export interface DiskAreaContent {
  readonly value: unknown;
  /**
   * The value that a reader finds after a partial write. If absent, the area is a single sector and is written
   * atomically.
   */
  readonly torn?: unknown;
}

interface CachedWrite extends DiskAreaContent {
  readonly name: string;
  /**
   * True once the write is in the disk's own cache. Before that it is in the page cache, which a disk flush does not
   * reach.
   */
  isOnDisk: boolean;
  /** The file or mounted filesystem that these cached pages belong to. */
  readonly owner?: string;
}

export class VolatileDisk {
  readonly serial: string;
  readonly sizeBytes: number;
  /** If true, the disk acknowledges flushes but ignores them, as some real disks do. Negative controls use this. */
  isLying = false;
  #durable: Map<string, unknown>;
  #cached: CachedWrite[] = [];
  #writes = 0;

  constructor(serial: string, sizeBytes: number, areas: Readonly<Record<string, unknown>> = {}) {
    this.#durable = new Map(Object.entries(areas));
    this.serial = serial;
    this.sizeBytes = sizeBytes;
  }

  /** The total number of write requests that the disk has received. */
  get writes(): number {
    return this.#writes;
  }

  read(name: string): unknown {
    const cached = this.#cached.findLast((write) => write.name === name);
    return (cached === undefined ? this.#durable.get(name) : cached.value) ?? undefined;
  }

  /** Returns the non-empty areas whose names start with `prefix`, sorted and without that prefix. */
  list(prefix: string): [string, unknown][] {
    const names = new Set<string>();
    for (const name of this.#durable.keys()) if (name.startsWith(prefix)) names.add(name);
    for (const { name } of this.#cached) if (name.startsWith(prefix)) names.add(name);
    const areas = [...names].sort().map((name): [string, unknown] => [name.slice(prefix.length), this.read(name)]);
    return areas.filter(([, value]) => value !== undefined);
  }

  /**
   * Writes an area, or clears it if the value is `null`. A write with an owner stays in the page cache until
   * `writeBack`.
   */
  write(name: string, area: DiskAreaContent, owner?: string): void {
    this.#writes += 1;
    this.#cached.push({ name, ...area, isOnDisk: owner === undefined, ...(owner === undefined ? {} : { owner }) });
  }

  /** Moves this owner's pages to the disk's cache, which does not yet make them durable. */
  writeBack(owner: string): void {
    for (const write of this.#cached) if (write.owner === owner) write.isOnDisk = true;
  }

  /** Simulates the disk's FLUSH command. */
  flush(): void {
    if (this.isLying) return;
    const pending: CachedWrite[] = [];
    for (const write of this.#cached) {
      if (write.isOnDisk) this.#durable.set(write.name, write.value);
      else pending.push(write);
    }
    this.#cached = pending;
  }

  powerCut(chooseFate: () => UnflushedWriteFate): void {
    for (const write of this.#cached) {
      const fate = chooseFate();
      if (fate === "lost") continue;
      if (fate === "torn" && write.torn === undefined) continue;
      this.#durable.set(write.name, fate === "torn" ? write.torn : write.value);
    }
    this.#cached = [];
  }

  /** Sets durable initial content, as if the disk came from the factory or from another machine. */
  put(name: string, value: unknown): void {
    this.#durable.set(name, value);
  }

  copyFrom(original: VolatileDisk): void {
    this.#durable = new Map(original.#durable);
    this.#cached = original.#cached.map((write) => ({ ...write }));
    this.#writes = original.#writes;
  }

  /** Returns all state that the next boot can depend on. */
  contents(): unknown {
    return [[...this.#durable], this.#cached];
  }
}
