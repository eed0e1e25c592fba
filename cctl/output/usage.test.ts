import { expect, test } from "bun:test";

import type { Colorizer } from "./printable.ts";
import { formatResourceUsageRows } from "./usage.ts";

const paint: Colorizer = (text) => `<${text}>`;

test("highlights nearly full or nearly overheated resources, and shows no rows for an older node", () => {
  const usage = {
    overSeconds: 5,
    processor: { count: 8, busyPercent: 12.4, busySeconds: 9, load: [0.5, 1, 2] },
    memory: { totalBytes: 2 ** 34, availableBytes: 2 ** 33 },
    filesystems: [{ path: "/var", sizeBytes: 2 ** 35, availableBytes: 2 ** 30 }],
    disks: [{ device: "/dev/sda", busyPercent: 3, readBytes: 1, writtenBytes: 2 }],
    temperatures: [
      { sensor: "coretemp", celsius: 95, criticalCelsius: 100 },
      { sensor: "acpitz", celsius: 27.8 },
    ],
  };
  expect(formatResourceUsageRows(usage, paint)).toEqual([
    ["CPU", "8 threads, 12 % busy over the last 5s, load 0.50 1.00 2.00"],
    ["memory", "8 GiB of 16 GiB free"],
    ["disk space", "</var 1 GiB of 32 GiB free>"],
    ["disk load", "/dev/sda 3 % busy"],
    ["temperature", "<coretemp 95 °C (critical at 100)>, acpitz 28 °C"],
  ]);
  expect(formatResourceUsageRows(undefined, paint)).toEqual([]);
});
