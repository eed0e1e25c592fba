/**
 * Simulates, without a VM, power loss on a disk with a volatile cache. QEMU's blklogwrites log (dm-log-writes, version
 * 1) is replayed up to the last flush before the power loss. Each later write is either kept, lost or torn.
 */
import { closeSync, openSync, readFileSync, readSync, writeSync } from "node:fs";
import { readImageBytes } from "./disk.ts";

export interface WriteLogEntry {
  readonly sector: number;
  readonly sectors: number;
  readonly isFlush: boolean;
  readonly isFua: boolean;
  readonly isDiscard: boolean;
  /** Empty for flushes and discards. */
  readonly data: Uint8Array;
}

export interface WriteLog {
  readonly sectorBytes: number;
  readonly entries: readonly WriteLogEntry[];
}

const MAGIC = 0x6a736677736872n;
const FLUSH = 1;
const FUA = 2;
const DISCARD = 4;

export function parseWriteLog(bytes: Buffer): WriteLog {
  if (bytes.length < 28 || bytes.readBigUInt64LE(0) !== MAGIC || bytes.readBigUInt64LE(8) !== 1n)
    throw new Error("this is no dm-log-writes log of version 1");
  const count = Number(bytes.readBigUInt64LE(16));
  const sectorBytes = bytes.readUInt32LE(24);
  const entries: WriteLogEntry[] = [];
  let at = sectorBytes;
  for (let index = 0; index < count; index += 1) {
    if (at + sectorBytes > bytes.length) throw new Error(`the log ends within entry ${index} of ${count}`);
    const [sector, sectors, flags] = [0, 8, 16].map((offset) => Number(bytes.readBigUInt64LE(at + offset)));
    if (sector === undefined || sectors === undefined || flags === undefined) break;
    // Entries after a hole would be misaligned, and the disk would look as if nothing more had been written.
    if (sectors === 0 && flags === 0) throw new Error(`the log has a hole at entry ${index} of ${count}`);
    at += sectorBytes;
    const isDiscard = (flags & DISCARD) !== 0;
    const length = isDiscard ? 0 : sectors * sectorBytes;
    const data = bytes.subarray(at, at + length);
    entries.push({ sector, sectors, isFlush: (flags & FLUSH) !== 0, isFua: (flags & FUA) !== 0, isDiscard, data });
    at += length;
  }
  return { sectorBytes, entries };
}

export const readWriteLog = (path: string): WriteLog => parseWriteLog(readFileSync(path));

/** Returns the number of entries in a running VM's write log, up to its last flush. */
export const countLoggedEntries = (path: string): number => Number(readImageBytes(path, 16, 8).readBigUInt64LE());

/** Returns a generator of numbers from 0 to 1 that is reproducible from the seed (mulberry32). */
export function createSeededFloatGenerator(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296;
  };
}

export interface PowerLossPoint {
  /** The log index of the power loss. All earlier entries had been sent to the disk. */
  readonly at: number;
  readonly seed: number;
  /**
   * Treats this many of the last flushes as ineffective. Control tests use it to show that the checks detect damage.
   */
  readonly ignoredFlushes?: number;
}

export interface SurvivingWrite {
  readonly entry: WriteLogEntry;
  /** The sectors that reached the disk; less than all when the write was torn. */
  readonly keptSectors: number;
}

/** Returns the number of log entries that were flushed before this power loss and therefore always survive. */
export function countDurableEntries(log: WriteLog, cut: PowerLossPoint): number {
  const flushes = log.entries.slice(0, cut.at).flatMap((entry, index) => (entry.isFlush ? [index] : []));
  return (flushes.at(-1 - (cut.ignoredFlushes ?? 0)) ?? -1) + 1;
}

/** Returns the writes that are on the disk after the power loss, in order. `from` skips that many durable entries. */
export function selectSurvivingWrites(log: WriteLog, cut: PowerLossPoint, from = 0): readonly SurvivingWrite[] {
  const durable = countDurableEntries(log, cut);
  const random = createSeededFloatGenerator(cut.seed);
  return log.entries.slice(from, cut.at).flatMap((entry, index): SurvivingWrite[] => {
    if (entry.sectors === 0) return [];
    const chance = from + index < durable || entry.isFua ? 0 : random();
    if (chance < 0.45) return [{ entry, keptSectors: entry.sectors }];
    return chance >= 0.9 && !entry.isDiscard ? [{ entry, keptSectors: Math.floor(random() * entry.sectors) }] : [];
  });
}

/** Applies the surviving writes to the image at `path`, which must be in its state from before the log. */
export function replayWrites(log: WriteLog, kept: readonly SurvivingWrite[], path: string): void {
  const file = openSync(path, "r+");
  try {
    for (const { entry, keptSectors } of kept) {
      const length = keptSectors * log.sectorBytes;
      const offset = entry.sector * log.sectorBytes;
      if (entry.isDiscard) zeroRange(file, offset, length);
      else writeSync(file, entry.data, 0, length, offset);
    }
  } finally {
    closeSync(file);
  }
}

/** Zeroes a range, but writes only where there is data, so that a discarded disk stays sparse. */
function zeroRange(file: number, offset: number, length: number): void {
  const zeros = Buffer.alloc(1024 * 1024);
  const chunk = Buffer.alloc(zeros.length);
  for (let done = 0; done < length; done += zeros.length) {
    const size = Math.min(zeros.length, length - done);
    const count = readSync(file, chunk, 0, size, offset + done);
    if (!chunk.subarray(0, count).equals(zeros.subarray(0, count))) writeSync(file, zeros, 0, count, offset + done);
  }
}
