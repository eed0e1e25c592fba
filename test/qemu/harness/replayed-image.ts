/**
 * Reconstructs in memory the disks of a write log as they are after a power loss. Power-loss points are visited in log
 * order, so durable writes are applied only once. Only partly written pages are copied.
 */
import { spawnSync } from "node:child_process";
import { closeSync, ftruncateSync, openSync, readSync, writeSync } from "node:fs";
import {
  type PowerLossPoint,
  countDurableEntries,
  type WriteLogEntry,
  createSeededFloatGenerator,
  selectSurvivingWrites,
  type WriteLog,
} from "./write-log.ts";

const PAGE_BYTES = 4096;
const CHUNK_BYTES = 4 * 1024 * 1024;
const ZEROS = new Uint8Array(PAGE_BYTES);

/** A read-only view of a disk or of a byte range in it. */
export interface DiskImageView {
  readonly sizeBytes: number;
  readonly read: (offset: number, length: number) => Buffer;
  part(offset: number, sizeBytes: number): DiskImageView;
  /** Returns a hash of the content, comparable between views of the same log. */
  fingerprint(): string;
  /**
   * Writes the content to a sparse file and returns its path. `isWanted` can skip offsets that a check does not read.
   */
  extract(path: string, isWanted?: (offset: number) => boolean): string;
}

export class ReplayedImage {
  readonly #log: WriteLog;
  #durable = new Map<number, Uint8Array>();
  #overlay = new Map<number, Uint8Array>();
  #applied = 0;

  /** `base` is a raw image of the disks before the log started. Without it they start blank. */
  constructor(log: WriteLog, base?: string) {
    this.#log = log;
    if (base !== undefined) this.#load(base);
  }

  /** Loads only the allocated extents, because the images are sparse. */
  #load(path: string): void {
    const mapped = spawnSync("qemu-img", ["map", "--output=json", "-f", "raw", path], { encoding: "utf8" });
    const extents = JSON.parse(mapped.stdout) as readonly { start: number; length: number; data: boolean }[];
    const file = openSync(path, "r");
    for (const { start, length } of extents.filter(({ data }) => data)) {
      for (let at = start; at < start + length; at += CHUNK_BYTES) {
        const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, start + length - at));
        readSync(file, chunk, 0, chunk.length, at);
        for (let within = 0; within < chunk.length; within += PAGE_BYTES) {
          const page = chunk.subarray(within, within + PAGE_BYTES);
          if (Buffer.compare(page, ZEROS) !== 0) this.#durable.set((at + within) / PAGE_BYTES, page);
        }
      }
    }
    closeSync(file);
  }

  /** Moves to the state after this power loss, which must not be earlier in the log than the previous one. */
  cutAt(cut: PowerLossPoint): void {
    const durable = countDurableEntries(this.#log, cut);
    if (durable < this.#applied) throw new Error("cuts go forward only");
    this.#settle(durable);
    for (const { entry, keptSectors } of selectSurvivingWrites(this.#log, cut, durable))
      this.#apply(entry, keptSectors, this.#overlay);
  }

  /** Moves to the state at the end of the log, with no writes lost. */
  finish(): void {
    this.#settle(this.#log.entries.length);
  }

  #settle(count: number): void {
    this.#overlay = new Map();
    for (const entry of this.#log.entries.slice(this.#applied, count)) this.#apply(entry, entry.sectors, this.#durable);
    this.#applied = count;
  }

  #apply(entry: WriteLogEntry, sectors: number, into: Map<number, Uint8Array>): void {
    const start = entry.sector * this.#log.sectorBytes;
    const end = start + sectors * this.#log.sectorBytes;
    for (let at = start; at < end;) {
      const number = Math.floor(at / PAGE_BYTES);
      const within = at - number * PAGE_BYTES;
      const count = Math.min(PAGE_BYTES - within, end - at);
      const data = entry.isDiscard ? ZEROS.subarray(0, count) : entry.data.subarray(at - start, at - start + count);
      // Discards can cover a whole disk, so nothing is stored for pages that were already blank.
      if (count === PAGE_BYTES && entry.isDiscard && !this.#durable.has(number)) into.delete(number);
      else if (count === PAGE_BYTES) into.set(number, data);
      else {
        const page = Uint8Array.from(this.#page(number));
        page.set(data, within);
        into.set(number, page);
      }
      at += count;
    }
  }

  #page(number: number): Uint8Array {
    const found = this.#overlay.get(number) ?? this.#durable.get(number);
    return found ?? ZEROS;
  }

  view(start: number, sizeBytes: number): DiskImageView {
    return {
      sizeBytes,
      fingerprint: () => {
        let sum = 0n;
        for (const pages of [this.#durable, this.#overlay]) {
          for (const [number, page] of pages) {
            const offset = number * PAGE_BYTES - start;
            if (offset < 0 || offset >= sizeBytes || (pages === this.#durable && this.#overlay.has(number))) continue;
            // Pages of zeros are skipped, so that they hash the same as pages that were never written.
            if (Buffer.compare(page, ZEROS) !== 0) sum += Bun.hash.wyhash(page, BigInt(number));
          }
        }
        return sum.toString(16);
      },
      read: (offset, length) => {
        const result = Buffer.alloc(length);
        for (let done = 0; done < length;) {
          const at = start + offset + done;
          const number = Math.floor(at / PAGE_BYTES);
          const within = at - number * PAGE_BYTES;
          const count = Math.min(PAGE_BYTES - within, length - done);
          result.set(this.#page(number).subarray(within, within + count), done);
          done += count;
        }
        return result;
      },
      part: (offset, size) => this.view(start + offset, size),
      extract: (path, isWanted = () => true) => {
        const file = openSync(path, "w");
        try {
          ftruncateSync(file, sizeBytes);
          for (const pages of [this.#durable, this.#overlay]) {
            for (const [number, page] of pages) {
              const offset = number * PAGE_BYTES - start;
              if (offset < 0 || offset >= sizeBytes || !isWanted(offset)) continue;
              if (pages === this.#durable && this.#overlay.has(number)) continue;
              if (Buffer.compare(page, ZEROS) !== 0) writeSync(file, page, 0, PAGE_BYTES, offset);
            }
          }
        } finally {
          closeSync(file);
        }
        return path;
      },
    };
  }
}

/**
 * Chooses power-loss points: `count` random ones, one before and one after each entry that `isCritical`, and one at the
 * end of the log. They are sorted and reproducible from the seed. Two points at the same position differ in which
 * unflushed writes survive.
 */
export function choosePowerLossPoints(
  log: WriteLog,
  options: { readonly count: number; readonly seed: number; readonly isCritical?: (entry: WriteLogEntry) => boolean },
): readonly PowerLossPoint[] {
  const random = createSeededFloatGenerator(options.seed);
  const critical = log.entries.flatMap((entry, index) =>
    options.isCritical?.(entry) === true ? [index, index + 1] : [],
  );
  const spread = Array.from({ length: options.count }, () => 1 + Math.floor(random() * log.entries.length));
  return [...critical, ...spread, log.entries.length]
    .filter((at) => at > 0)
    .toSorted((a, b) => a - b)
    .map((at) => ({ at, seed: Math.floor(random() * 2 ** 31) }));
}

/**
 * Returns a predicate for writes to either GPT copy of the log's first disk. Power losses must be tested around these
 * writes.
 */
export const createGptWritePredicate =
  (sizeBytes: number) =>
  ({ isDiscard, sector, sectors }: WriteLogEntry): boolean =>
    !isDiscard && sectors > 0 && (sector < 34 || (sector * 512 < sizeBytes && sector * 512 >= sizeBytes - 34 * 512));
