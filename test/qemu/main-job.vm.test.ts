// budget: 3000 s
/**
 * The main job on one machine: install from the ISO, claim, RAID and overlay. This is the
 * only virtual machine that `./dev test` runs on every commit, so each further boot here slows down every commit.
 */
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { sequence } from "../support/sequence.ts";
import { createQcow2 } from "./harness/disk.ts";
import { buildTestImage, FIXED_ADDRESSES } from "./harness/image.ts";
import { INSTALL_DOCUMENT } from "./harness/installed.ts";
import { openOperator } from "./harness/node.ts";
import { openNodeOn } from "./harness/one-node.ts";
import type { DiskOptions } from "./harness/options.ts";
import { dataDisks, SLOW_MS, upgradedNode } from "./harness/upgraded-node.ts";
import { withVm } from "./harness/vm.ts";

const image = await buildTestImage(INSTALL_DOCUMENT, FIXED_ADDRESSES);
const operator = await openOperator();
const systemPath = join(operator.directory, "system.qcow2");
await createQcow2(systemPath, { sizeMiB: 6144 });
const system: DiskOptions = { serial: "system", path: systemPath, format: "qcow2", bootIndex: 0 };
const disks = [system, ...(await dataDisks(operator.directory))];
const { node, start, run } = upgradedNode(
  await openNodeOn({ name: "main-job", disks, canWatchdogReset: true }, operator),
);

afterAll(() => node.close());

const step = sequence(SLOW_MS);

step("the ISO boots and installs the system on an empty disk", async () => {
  const media = [{ path: image.iso, bootIndex: 1 }];
  await withVm({ name: "main-job-install", memoryMiB: 1536, disks, media, isRebootExit: true }, async (vm) => {
    await vm.console.expect(/reboot: Restarting system/, SLOW_MS, { unless: /^error: .*\n|Kernel panic.*/m });
    await vm.waitExit(120_000);
  });
});

step("the installed system boots without the ISO, is claimed and becomes healthy", async () => {
  await start();
  expect(JSON.parse(await run("corium bootstate show"))).toMatchObject({ good: "A", booted: "A", primary: "A" });
});

step("the data of k0s is on a RAID 1 of two disks", async () => {
  const array = "$(basename $(readlink -f $(findmnt -no SOURCE /var/lib/k0s)))";
  expect(await run(`cd /sys/block/${array}/md && cat level raid_disks degraded`)).toBe("raid1\n2\n0");
});

step("the overlay is up with its address, port and peer", async () => {
  expect(await run("ip -br -4 address show wg0 up")).toContain("10.9.0.1/24");
  expect(await run("wg show wg0 listen-port")).toBe("51820");
  expect(await run("wg show wg0 allowed-ips")).toEndWith("\t10.9.0.2/32");
});
