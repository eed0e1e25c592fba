/** Parses CPU, memory and disk usage from the files in /proc. */
import type { UsageAnswer } from "../../api/usage.ts";
import { parseMemTotalBytes } from "../../provision/machine/facts.ts";

/** CPU and disk counters, which only increase while the machine runs. */
export interface CpuDiskCounters {
  readonly atMs: number;
  readonly processor?: { readonly count: number; readonly busyTicks: number; readonly allTicks: number };
  readonly disks: readonly {
    readonly device: string;
    readonly busyMs: number;
    readonly readBytes: number;
    readonly writtenBytes: number;
  }[];
}

const TICKS_PER_SECOND = 100;
/** /proc/diskstats always counts 512-byte sectors, whatever the disk's own sector size. */
const SECTOR_BYTES = 512;
const WHOLE_DISK = /^((s|v|xv)d[a-z]+|nvme\d+n\d+|mmcblk\d+)$/;

export function parseCpuDiskCounters(stat: string, diskstats: string, atMs: number): CpuDiskCounters {
  const disks = diskstats.split("\n").flatMap((line) => {
    const [, , name = "", ...rest] = line.trim().split(/\s+/);
    const [, , read, , , , written, , , busyMs] = rest.map(Number);
    if (!WHOLE_DISK.test(name) || read === undefined || written === undefined || busyMs === undefined) return [];
    return [{ device: `/dev/${name}`, busyMs, readBytes: read * SECTOR_BYTES, writtenBytes: written * SECTOR_BYTES }];
  });
  // The columns after the eighth hold guest time, which the first two already include.
  const ticks = /^cpu +(\d+(?: \d+){7})/.exec(stat)?.[1]?.split(" ").map(Number);
  if (ticks === undefined) return { atMs, disks };
  const [, , , idle = 0, waiting = 0] = ticks;
  const allTicks = ticks.reduce((sum, each) => sum + each, 0);
  const count = stat.match(/^cpu\d+ /gm)?.length ?? 1;
  return { atMs, processor: { count, busyTicks: allTicks - idle - waiting, allTicks }, disks };
}

/** Computes CPU and disk utilization between two samples, or since boot if `before` is undefined. */
export function computeUtilization(
  before: CpuDiskCounters | undefined,
  now: CpuDiskCounters,
): { overSeconds: number; processor: UsageAnswer["processor"]; disks: NonNullable<UsageAnswer["disks"]> } {
  const spanMs = now.atMs - (before?.atMs ?? 0);
  const { busyTicks = 0, allTicks = 0 } = before?.processor ?? {};
  return {
    overSeconds: Math.round(spanMs / 1000),
    processor: now.processor && {
      count: now.processor.count,
      ...busyPercentOf(now.processor.busyTicks - busyTicks, now.processor.allTicks - allTicks),
      busySeconds: now.processor.busyTicks / TICKS_PER_SECOND,
    },
    disks: now.disks.map(({ busyMs, ...disk }) => {
      const earlier = before?.disks.find(({ device }) => device === disk.device);
      return { ...disk, ...busyPercentOf(busyMs - (earlier?.busyMs ?? 0), spanMs) };
    }),
  };
}

/** Omits the percentage if a counter went backwards, which happens when another disk takes over the device name. */
const busyPercentOf = (part: number, whole: number): { readonly busyPercent?: number } =>
  part < 0 || whole <= 0 ? {} : { busyPercent: Math.min(100, Math.round((part / whole) * 1000) / 10) };

export const parseLoadAverage = (loadavg: string): readonly number[] | undefined =>
  /^([\d.]+) ([\d.]+) ([\d.]+) /.exec(loadavg)?.slice(1).map(Number);

export function parseMemoryUse(meminfo: string): UsageAnswer["memory"] {
  const totalBytes = parseMemTotalBytes(meminfo);
  const available = /^MemAvailable:\s+(\d+) kB/m.exec(meminfo)?.[1];
  return totalBytes === 0 || available === undefined
    ? undefined
    : { totalBytes, availableBytes: Number(available) * 1024 };
}
