import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createRawImage, readImageBytes, runHostTool, hashDiskImage, writeImageBytes } from "./disk.ts";
import { readGpt } from "./gpt.ts";
import { ReplayedImage } from "./replayed-image.ts";
import {
  parseWriteLog,
  readWriteLog,
  replayWrites,
  createSeededFloatGenerator,
  selectSurvivingWrites,
  type WriteLogEntry,
  type WriteLog,
} from "./write-log.ts";
import { testNeeding } from "../../runner/needs.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-log-"));
afterAll(() => {
  rmSync(directory, { recursive: true });
});

const log = readWriteLog(join(import.meta.dir, "testdata/blklogwrites-small.log"));
const entryCount = log.entries.length;

const write = (sector: number, byte: number): WriteLogEntry => ({
  sector,
  sectors: 1,
  isFlush: false,
  isFua: false,
  isDiscard: false,
  data: new Uint8Array(512).fill(byte),
});
const flush: WriteLogEntry = {
  sector: 0,
  sectors: 0,
  isFlush: true,
  isFua: false,
  isDiscard: false,
  data: new Uint8Array(),
};
const syntheticLog: WriteLog = {
  sectorBytes: 512,
  entries: [write(0, 1), flush, write(1, 2), flush, write(2, 3), write(3, 4)],
};
const sectorsLeft = (at: number, seed: number, ignoredFlushes = 0): readonly number[] =>
  selectSurvivingWrites(syntheticLog, { at, seed, ignoredFlushes }).map((kept) => kept.entry.sector);

test("refuses a log with a hole", () => {
  const bytes = readFileSync(join(import.meta.dir, "testdata/blklogwrites-small.log"));
  expect(() => parseWriteLog(bytes.fill(0, 512, 1024))).toThrow("a hole at entry 0");
});

test("a captured log is read to its end", () => {
  expect(entryCount).toBeGreaterThan(10);
  expect(log.sectorBytes).toBe(512);
  expect(log.entries.some((entry) => entry.isFlush)).toBe(true);
  expect(() => parseWriteLog(Buffer.alloc(4096))).toThrow("no dm-log-writes log");
});

test("the same power loss gives the same disk with the same seed, and a different one with another seed", () => {
  const disk = (seed: number, name: string): string => {
    const path = createRawImage(join(directory, name), 64);
    replayWrites(log, selectSurvivingWrites(log, { at: entryCount, seed, ignoredFlushes: 1000 }), path);
    return hashDiskImage(path);
  };
  expect(disk(7, "a")).toBe(disk(7, "b"));
  expect(disk(8, "c")).not.toBe(disk(7, "d"));
});

test("flushed writes always survive, and later ones can be lost", () => {
  const lost = new Set<number>();
  for (let seed = 0; seed < 200; seed += 1) {
    const left = sectorsLeft(6, seed);
    expect(left).toContain(0);
    expect(left).toContain(1);
    for (const sector of [2, 3]) if (!left.includes(sector)) lost.add(sector);
  }
  expect(lost).toEqual(new Set([2, 3]));
});

test("successive in-memory power losses give the same disks as replays from the start", () => {
  const image = new ReplayedImage(log);
  for (const at of [1, 7, Math.floor(entryCount / 2), entryCount]) {
    const cut = { at, seed: at * 3 };
    const path = createRawImage(join(directory, `replayed-${at}`), 64);
    replayWrites(log, selectSurvivingWrites(log, cut), path);
    image.cutAt(cut);
    const disk = image.view(0, 64 * 1024 * 1024);
    expect(hashDiskImage(disk.extract(join(directory, `extracted-${at}`)))).toBe(hashDiskImage(path));
    expect(disk.read(1024, 8192)).toEqual(readImageBytes(path, 1024, 8192));
  }
  expect(() => image.cutAt({ at: 1, seed: 1 })).toThrow("forward only");
});

testNeeding(["qemu-img"], "applies the log's writes on top of the base image", () => {
  const base = createRawImage(join(directory, "base"), 1);
  writeImageBytes(base, 3 * 512, new Uint8Array(1024).fill(9));
  const image = new ReplayedImage(syntheticLog, base);
  image.finish();
  const bytes = image.view(0, 1024 * 1024).read(0, 6 * 512);
  expect([0, 1, 2, 3, 4, 5].map((sector) => bytes[sector * 512])).toEqual([1, 2, 3, 4, 9, 0]);
  expect(image.view(512, 512).read(0, 1)[0]).toBe(2);
});

testNeeding(["sfdisk", "qemu-img"], "reads both GPT copies, and ignores one with a wrong checksum", async () => {
  const path = createRawImage(join(directory, "gpt"), 8);
  await runHostTool(
    ["sfdisk", "--quiet", path],
    'label: gpt\nstart=2048, size=2048, name="first"\nstart=4096, size=2048, name="second"\n',
  );
  const readTables = () => readGpt((offset, length) => readImageBytes(path, offset, length), 8 * 1024 * 1024);
  const before = readTables();
  expect(before.hasMbr).toBe(true);
  expect(before.primary?.map(({ name, startBytes }) => [name, startBytes])).toEqual([
    ["first", 1024 ** 2],
    ["second", 2 * 1024 ** 2],
  ]);
  expect(before.backup).toEqual(before.primary);
  writeImageBytes(path, 1024 + 60, new Uint8Array([1]));
  expect(readTables().primary).toBeUndefined();
  expect(readTables().backup).toEqual(before.backup);
});

test("ignoring flushes loses acknowledged writes, which shows that the check can fail", () => {
  const losses = Array.from({ length: 50 }, (_, seed) => !sectorsLeft(6, seed, 1).includes(1));
  expect(losses.some(Boolean)).toBe(true);
});

test("seeded numbers spread from 0 to 1", () => {
  const random = createSeededFloatGenerator(1);
  const numbers = Array.from({ length: 1000 }, random);
  const mean = numbers.reduce((sum, number) => sum + number, 0) / 1000;
  expect(mean).toBeWithin(0.45, 0.55);
  expect(Math.min(...numbers)).toBeGreaterThanOrEqual(0);
  expect(Math.max(...numbers)).toBeLessThan(1);
});
