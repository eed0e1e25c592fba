import { expect, test } from "bun:test";

import { createRealHost } from "../../lib/host/real.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createStatusTestHost, statusTestPaths, createTestStatusService } from "../../test/support/status-fixture.ts";
import { createResourceUsageReader } from "./usage.ts";

const stat = (user: number, idle: number): string =>
  `cpu  ${user} 0 0 ${idle} 100 0 0 0 7 0\ncpu0 1 1\ncpu1 1 1\nintr 5\n`;
const disk = (name: string, busyMs: number): string => `   8  0 ${name} 1 0 4 0 1 0 8 0 0 ${busyMs} 0\n`;

test("measures utilization against an earlier sample that is at least a second old", async () => {
  const host = fakeHost();
  const read = createResourceUsageReader(host, statusTestPaths);
  const after = async (ms: number, user: number, idle: number, busyMs: number) => {
    await host.clock.sleep(ms);
    host.put("/proc/stat", stat(user, idle));
    host.put("/proc/diskstats", disk("sda", busyMs) + disk("sda1", 1) + disk("loop0", 1));
    const usage = await read();
    return [usage?.processor?.busyPercent, usage?.disks?.map(({ busyPercent }) => busyPercent), usage?.overSeconds];
  };
  expect((await after(5_000, 100, 800, 1_000))[0]).toBe(10);
  expect(await after(2_000, 400, 900, 1_500)).toEqual([75, [25], 2]);
  expect(await after(1, 400, 900, 1_500)).toEqual([75, [25], 2]);
  // Another disk has taken over the device name.
  expect(await after(3_000, 400, 1_500, 3)).toEqual([0, [undefined], 3]);
});

test("reports memory, load, the system filesystems and the highest temperature of each chip", async () => {
  const chip = (at: number, files: Record<string, string>) =>
    Object.fromEntries(Object.entries(files).map(([name, text]) => [`/sys/class/hwmon/hwmon${at}/${name}`, text]));
  const files = {
    "/proc/stat": stat(250, 650),
    "/proc/loadavg": "0.50 1.25 2.00 1/80 99\n",
    "/proc/meminfo": "MemTotal:  4096 kB\nMemFree: 1 kB\nMemAvailable:  1024 kB\n",
    "/proc/self/mounts": "/dev/sda8 /var ext4 rw 0 0\n",
    ...chip(0, { name: "coretemp\n", temp1_input: "41000\n", temp2_input: "55500\n", temp2_crit: "100000\n" }),
    ...chip(1, { name: "coretemp\n", temp1_input: "39000\n", temp2_input: "127000\n" }),
    ...chip(2, { name: "drivetemp\n", temp1_input: "30000\n" }),
    ...chip(3, { name: "acpitz\n", temp1_input: "\n" }),
  };
  const { usage } = await createTestStatusService(createInMemoryState(), {
    host: createStatusTestHost({ files, freeBytes: () => 7 }),
  }).node();
  expect(usage?.processor).toEqual({ count: 2, busyPercent: 25, busySeconds: 2.5, load: [0.5, 1.25, 2] });
  expect(usage?.memory).toEqual({ totalBytes: 4 << 20, availableBytes: 1 << 20 });
  expect(usage?.filesystems).toEqual([{ path: "/var", sizeBytes: 2 ** 40, availableBytes: 7 }]);
  expect(usage?.temperatures).toEqual([
    { sensor: "coretemp", celsius: 55.5, criticalCelsius: 100 },
    { sensor: "coretemp 2", celsius: 39 },
  ]);
});

test("omits usage when the machine provides no data", async () => {
  expect(await createTestStatusService(createInMemoryState()).node()).not.toHaveProperty("usage");
});

test("parses the real kernel's files without starting a program", async () => {
  const exec = () => Promise.reject(new Error("a program was started"));
  // In a chroot, / is not a mount point.
  const stateDir = (await Bun.file("/proc/self/mounts").text()).includes(" / ") ? "/" : "/dev";
  const usage = await createResourceUsageReader({ ...createRealHost(), exec }, { stateDir })();
  expect(usage?.processor?.load).toHaveLength(3);
  expect(usage?.memory?.availableBytes).toBeLessThan(usage?.memory?.totalBytes ?? 0);
  expect(usage?.filesystems?.at(-1)?.sizeBytes).toBeGreaterThan(0);
});
