// budget: 5400 s
/**
 * Follows kernel arguments through a node's life: the installation, a change in service, an upgrade, an argument that
 * prevents booting, and their removal. Each test continues from the previous one.
 */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version as THIS_VERSION } from "../../lib/core/version.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createQcow2Image } from "./harness/disk.ts";
import { getTestImage, prepareDirectLiveBoot } from "./harness/image.ts";
import { INSTALL_DOCUMENT } from "./harness/installed.ts";
import { openVmNodeOnDisks } from "./harness/one-node.ts";
import { buildTestRelease } from "./harness/releases.ts";
import { UPGRADE_TIMEOUT_MS, wrapUpgradeTestNode } from "./harness/upgraded-node.ts";

const step = createTestSequence(UPGRADE_TIMEOUT_MS);

const directory = mkdtempSync(join(tmpdir(), "corium-kernel-args-"));
const image = await getTestImage();
const system = { serial: "system", path: join(directory, "system.qcow2"), format: "qcow2" } as const;
await createQcow2Image(system.path, { sizeMiB: 6144 });
const { node, run, cctl, status, told } = wrapUpgradeTestNode(
  await openVmNodeOnDisks({ name: "kernel-args", disks: [{ ...system, bootIndex: 0 }] }, await createTestCctlUser()),
);
const next = await buildTestRelease(directory, "2.0.0-dev", {});
afterAll(async () => {
  await node.close();
  rmSync(directory, { recursive: true, force: true });
});

const BASE_ARGS = "console=tty0 console=ttyS0,115200 norandmaps";
const INSTALLER_ARG = "nvme_core.default_ps_max_latency_us=0";
/** The initramfs loads this module, so its option can only arrive through the command line. */
const MODULES = "modules: [{ name: dm_mod, options: [reserved_bio_based_ios=32] }]";
const GOOD_ARGS = `${BASE_ARGS} ${INSTALLER_ARG} corium.document-args dm_mod.reserved_bio_based_ios=32 pcie_aspm=off`;
/** With this argument the kernel does not unpack the initramfs, finds no root filesystem and panics. */
const BAD_ARG = "initcall_blacklist=populate_rootfs";

const renderDocument = (...fields: readonly string[]): string =>
  `role: single\ncluster: { name: demo }\nnode: { ${["name: node1", ...fields].join(", ")} }\napi: { enabled: true }\n`;

const readSlotArgs = (): Promise<string> => run("sed 's/.*corium.part.data=[^ ]* //' /proc/cmdline");

const waitUntilHealthy = () =>
  node.until("a healthy node", async () => (await node.operator.status("node1"))?.health.verdict === "healthy");

async function applyDocument(...fields: readonly string[]): Promise<void> {
  await waitUntilHealthy();
  const applied = await cctl("apply", "--file", node.file("changed.yaml", renderDocument(...fields)), "--yes");
  expect(applied.exitCode, await told(applied)).toBe(0);
}

step("the installer keeps an argument for the hardware, but no secret and no argument of the live boot", async () => {
  const live = prepareDirectLiveBoot(image, {
    document: INSTALL_DOCUMENT,
    append: `${INSTALLER_ARG} site.token=hunter2 fsck.mode=force`,
  });
  await withVm(
    { name: "kernel-args-install", memoryMiB: 1536, disks: [system], isRebootExit: true, ...live },
    async (vm) => {
      await vm.console.expect(/reboot: Restarting system/, UPGRADE_TIMEOUT_MS);
      await vm.waitExit(120_000);
    },
  );
  await node.switchOn(renderDocument());
  expect(await readSlotArgs()).toBe(`${BASE_ARGS} ${INSTALLER_ARG}`);
});

step("an argument and a module option are pending after the apply, and in effect after the trial boot", async () => {
  await applyDocument(MODULES, "kernelArgs: [pcie_aspm=off]");
  expect((await status()).kernelArgs?.pending).toContain("pcie_aspm=off");
  expect(await readSlotArgs()).toBe(`${BASE_ARGS} ${INSTALLER_ARG}`);
  const changed = await cctl("upgrade", "--kernel-args", "--yes");
  expect(changed.exitCode, await told(changed)).toBe(0);
  expect(await readSlotArgs()).toBe(GOOD_ARGS);
  expect(await run("cat /sys/module/dm_mod/parameters/reserved_bio_based_ios")).toBe("32");
  expect(JSON.parse(await run("corium bootstate show"))).toMatchObject({ good: "B", booted: "B", primary: "B" });
  expect((await status()).kernelArgs?.pending).toBeUndefined();
});

step("an upgrade keeps the arguments", async () => {
  const upgraded = await cctl("upgrade", next.path, "--yes");
  expect(upgraded.exitCode, await told(upgraded)).toBe(0);
  expect((await status()).running.version).toBe("2.0.0-dev");
  expect(await readSlotArgs()).toBe(GOOD_ARGS);
});

step("an argument that prevents booting rolls back, and the reboot keeps the good arguments", async () => {
  await applyDocument(MODULES, `kernelArgs: [pcie_aspm=off, ${BAD_ARG}]`);
  const failed = await cctl("upgrade", "--kernel-args", "--yes");
  expect([failed.exitCode, failed.stderr], await told(failed)).toEqual([
    1,
    expect.stringContaining("rolled back to its previous kernel arguments"),
  ]);
  expect(failed.stdout).toContain(`the previous release, ${THIS_VERSION}, is overwritten`);
  expect(await readSlotArgs()).toBe(GOOD_ARGS);
  const now = await status();
  expect([now.running.version, now.previous, now.target, now.failed]).toEqual(["2.0.0-dev", undefined, undefined, []]);
  expect(now.kernelArgs?.running).not.toContain(BAD_ARG);
  expect(now.kernelArgs?.pending).toContain(BAD_ARG);
  expect(now.kernelArgs?.failure?.reason).toContain("did not boot far enough to start Corium");
  expect(JSON.parse(await run("corium bootstate show"))).toMatchObject({ good: "A", state: { B: "fail" } });
});

step("the arguments of the document and of the installer can be removed", async () => {
  await applyDocument("kernelArgs: [-nvme_core.default_ps_max_latency_us]");
  const changed = await cctl("upgrade", "--kernel-args", "--yes");
  expect(changed.exitCode, await told(changed)).toBe(0);
  expect(await readSlotArgs()).toBe(BASE_ARGS);
  expect((await status()).kernelArgs).toEqual({ running: BASE_ARGS.split(" ") });
});
