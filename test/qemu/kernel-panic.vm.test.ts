// budget: 1500 s
/** Tests that the log of a kernel panic gets from the UEFI variables to an event and a file. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildInstalledDiskImage } from "../../iso/build/disk.ts";
import { DISABLE_ASLR_ARGUMENT, type VmOptions } from "../../sandbox/qemu/options.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { getTestImage, readTestImageMetadata } from "./harness/image.ts";

const BOOT_MS = 500_000;

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-panic-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

test(
  "the boot after a kernel panic reports it, keeps its log and frees the UEFI variables",
  async () => {
    const path = join(directory, "disk");
    const file = (name: string): string => join(image.pxe, name);
    buildInstalledDiskImage(path, {
      ...readTestImageMetadata(image),
      files: { vmlinuz: file("vmlinuz"), initrd: file("initrd"), root: file("root.squashfs") },
      args: DISABLE_ASLR_ARGUMENT,
      sizeBytes: 6 * 1024 ** 3,
      installation: "1".repeat(32),
      work: join(directory, "work"),
    });
    const machine: VmOptions = {
      name: "panic",
      firmware: "ovmf",
      firmwareVars: join(directory, "vars.fd"),
      memoryMiB: 1024,
      disks: [{ serial: "system", path, bootIndex: 0 }],
    };
    await withVm(machine, async ({ console, shell }) => {
      await shell.waitReady(BOOT_MS);
      const crash = "until [ -d /sys/module/efi_pstore ]; do sleep 1; done; sleep 2; echo c >/proc/sysrq-trigger";
      await shell.must(`(${crash}) >/dev/null 2>&1 &`);
      await console.expect(/Rebooting in 10 seconds/, BOOT_MS, { unless: /Kernel panic - not syncing: [^s]/ });
    });
    await withVm(machine, async ({ console, shell }) => {
      await console.expect(/the kernel panicked in an earlier boot \(sysrq/, BOOT_MS);
      await shell.waitReady(BOOT_MS);
      expect(await shell.must("cat /var/log/kernel-panic.log")).toContain("Kernel panic - not syncing: sysrq");
      expect(await shell.must("ls /sys/fs/pstore")).toBe("");
      // efivarfs keeps the name of a variable that pstore has deleted, but reads each content from the firmware.
      const countBytes = (name: string) => shell.must(`cat /sys/firmware/efi/efivars/${name}-* 2>/dev/null | wc -c`);
      expect([await countBytes("dump"), await countBytes("BootCurrent")]).toEqual(["0", "6"]);
    });
  },
  3 * BOOT_MS,
);
