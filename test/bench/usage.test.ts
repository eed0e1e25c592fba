import { expect, test } from "bun:test";
import { parseCpuMs, parsePrivateMiB } from "./usage.ts";

test("parses the CPU time of exited children, whatever the process name contains", () => {
  const stat = "129 (a) b) S 1 129 129 0 -1 4194560 51234 90210 12 3 261 54 92 79 20 0 9 0 191045 75161927680 24113";
  expect(parseCpuMs(stat)).toEqual({ own: 3150, children: 1710 });
});

test("private memory includes shared and swapped pages, but not file-backed pages", () => {
  const rollup =
    "Rss: 99999 kB\nPss: 70000 kB\nPss_Anon: 30720 kB\nPss_File: 38256 kB\nPss_Shmem: 1024 kB\nSwapPss: 2048 kB\n";
  expect(parsePrivateMiB(rollup)).toBe(33);
});
