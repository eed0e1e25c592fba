// budget: 2400 s
/**
 * Tests a mirrored system whose first disk the firmware reads but Linux does not see. That disk is on NVMe, and a kernel
 * argument keeps its driver from loading.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { getTestImage } from "./harness/image.ts";
import { createMirroredSystemOverlays } from "./harness/installed.ts";

const BOOT_MS = 500_000;
setDefaultTimeout(3 * BOOT_MS);

const directory = mkdtempSync(join(tmpdir(), "corium-mirror-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const [first, second] = await createMirroredSystemOverlays(await getTestImage(), directory);

const WAITING = /waiting up to 180 seconds for the system disk/;
const FALLBACK = /booting from its mirror \/dev\/vda5/;
const machine = (...disks: NonNullable<VmOptions["disks"]>): VmOptions => ({ name: "unseen", memoryMiB: 1024, disks });

test("boots from the other disk, and never falls back to the one that is then outdated", async () => {
  await withVm(machine(first, second), async ({ shell }) => {
    await shell.waitReady(BOOT_MS);
    expect(await shell.must("cat /proc/cmdline")).toContain(" corium.part.twin=");
    await shell.must(
      `mkdir /run/slot && mount /dev/md/corium-boot-a /run/slot &&
        sed -i 's/^args=/args=module_blacklist=nvme /' /run/slot/slot.env && umount /run/slot`,
      BOOT_MS,
    );
  });
  await withVm(machine({ ...first, bus: "nvme" }, second), async (vm) => {
    await vm.console.expect(WAITING, BOOT_MS);
    await vm.console.expect(FALLBACK, BOOT_MS);
    await vm.shell.waitReady(BOOT_MS);
    const esp = await vm.shell.must("blkid -p -s PART_ENTRY_UUID -o value /dev/vda2", BOOT_MS);
    expect(JSON.parse(await vm.shell.must("cat /run/corium/boot.json"))).toMatchObject({ partUuids: { esp } });
    await vm.shell.must(`until corium bootstate show | grep '"generation":100000002'; do sleep 5; done`, BOOT_MS);
  });
  // GRUB now chooses the second disk. Linux sees only the first, which has missed the last boot.
  await withVm(machine(first, { ...second, bus: "nvme" }), async (vm) => {
    await vm.console.expect(/GRUB found no up-to-date mirror disk/, BOOT_MS, { unless: FALLBACK });
    expect(await vm.writeCount("first")).toBe(0);
  });
});
