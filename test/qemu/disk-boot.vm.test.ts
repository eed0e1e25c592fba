// budget: 2700 s
/** Tests booting an installed disk: trial boots, fallback, a second installation, and boot media that is still inserted. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildInstalledDiskImage } from "../../iso/build/disk.ts";
import type { BootEnv } from "../../boot/bootenv.ts";
import { readTestImageMetadata, getTestImage } from "./harness/image.ts";
import { DISABLE_ASLR_ARGUMENT, type VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { withVm, type Vm } from "../../sandbox/qemu/vm.ts";

const image = await getTestImage();
const facts = readTestImageMetadata(image);
const directory = mkdtempSync(join(tmpdir(), "corium-disk-boot-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const INSTALLATION = "0123456789abcdef0123456789abcdef";
const OTHER = "fedcba9876543210fedcba9876543210";
const WRONG_HASH = "00".repeat(32);
/** Four times the duration of a boot under TCG on an idle host. */
const BOOT_MS = 500_000;

const readBootJson = async (vm: Vm): Promise<unknown> => JSON.parse(await vm.shell.must("cat /run/corium/boot.json"));

/** Builds, without a VM, a disk like the one that the installer produces. */
function buildInstalledDisk(
  name: string,
  overrides: {
    readonly installation?: string;
    readonly slotB?: { readonly rootHash: string };
    readonly environment?: (fresh: BootEnv) => BootEnv;
  } = {},
): string {
  const disk = join(directory, `${name}.raw`);
  buildInstalledDiskImage(disk, {
    files: {
      vmlinuz: join(image.pxe, "vmlinuz"),
      initrd: join(image.pxe, "initrd"),
      root: join(image.pxe, "root.squashfs"),
    },
    architecture: facts.architecture,
    bootFiles: facts.bootFiles,
    rootHash: facts.rootHash,
    hashOffsetBytes: facts.hashOffsetBytes,
    version: facts.version,
    args: `hostname=from-slot ${DISABLE_ASLR_ARGUMENT}`,
    sizeBytes: 6 * 1024 ** 3,
    installation: INSTALLATION,
    work: join(directory, "work"),
    ...overrides,
  });
  return disk;
}

describe("the installed disk", () => {
  /** Nothing may be sent to ttyS1 before the console is up, because the firmware and GRUB read every serial port. */
  const waitForConsole = (vm: Vm, slot: string): Promise<unknown> =>
    vm.console.expect(new RegExp(`phase: [a-z -]+\\(slot ${slot}\\)`), BOOT_MS);
  const disks = (path: string): VmDiskOptions[] => [{ serial: "system", path, bootIndex: 0 }];

  test(
    "boots a trial slot once, keeps it only if marked good, and reports a second Corium disk without using it",
    async () => {
      const path = buildInstalledDisk("trial", {
        slotB: { rootHash: facts.rootHash },
        environment: (fresh) => ({ ...fresh, try: "B", state: { A: "good", B: "good" } }),
      });
      const other = { serial: "other", path: buildInstalledDisk("other", { installation: OTHER }) };
      // The other disk gets the first kernel device name.
      await withVm({ name: "boot-trial", memoryMiB: 1024, disks: [other, ...disks(path)] }, async (vm) => {
        const expectBootedSlot = async (slot: string): Promise<void> => {
          vm.console.skip();
          await waitForConsole(vm, slot);
          await vm.shell.waitReady(BOOT_MS);
          expect(await readBootJson(vm)).toMatchObject({ mode: "disk", slot, installation: INSTALLATION });
        };
        const state = async (): Promise<unknown> => JSON.parse(await vm.shell.must("corium bootstate show", BOOT_MS));
        await expectBootedSlot("B");
        const id = await vm.shell.must("cat /etc/machine-id");
        expect(await state()).toMatchObject({ good: "A", tried: "B", booted: "B", primary: "A" });
        await vm.reset();
        await expectBootedSlot("A");
        expect(await vm.shell.must("cat /etc/machine-id")).toBe(id);
        expect(await vm.shell.must("cat /etc/hostname")).toBe("from-slot");
        expect(await vm.shell.must("findmnt -no FSTYPE /var; findmnt -no FSTYPE /var/lib/corium")).toBe("ext4\next4");
        expect(await state()).toMatchObject({ good: "A", tried: "B", primary: "A" });
        expect((await vm.shell.run("corium bootstate set-state A bad")).stderr).toContain("cannot mark slot A as bad");
        await vm.shell.must("corium bootstate set-state B bad && corium bootstate set-primary B", BOOT_MS);
        expect(await vm.shell.must("findmnt /run/corium/esp || true")).toBe("");
        await vm.reset();
        await expectBootedSlot("B");
        await vm.shell.must("corium bootstate mark-good", BOOT_MS);
        await vm.reset();
        await expectBootedSlot("B");

        expect(await vm.shell.must("findmnt -no SOURCE /var; findmnt -no SOURCE /var/lib/corium")).toBe(
          "/dev/vdb8\n/dev/vdb7",
        );
        await vm.console.expect(/serial other, 6 GiB\) holds another Corium installation, which is not used/, BOOT_MS);
        expect(await vm.writeCount("other")).toBe(0);
      });
    },
    6 * BOOT_MS,
  );

  test(
    "falls back to the old slot unattended when the trial root is broken, with OVMF",
    async () => {
      const path = buildInstalledDisk("broken", {
        slotB: { rootHash: WRONG_HASH },
        environment: (fresh) => ({ ...fresh, try: "B", state: { A: "good", B: "good" } }),
      });
      await withVm({ name: "boot-broken-trial", firmware: "ovmf", memoryMiB: 1024, disks: disks(path) }, async (vm) => {
        await vm.console.expect(/the root image in slot B \S+ does not match its root hash/, BOOT_MS);
        await waitForConsole(vm, "A");
        await vm.shell.waitReady(BOOT_MS);
        expect(await readBootJson(vm)).toMatchObject({ mode: "disk", slot: "A" });
        expect(JSON.parse(await vm.shell.must("corium bootstate show", BOOT_MS))).toMatchObject({
          good: "A",
          tried: "B",
        });
      });
    },
    3 * BOOT_MS,
  );

  test(
    "boots instead of reinstalling when the boot media is still first in the boot order",
    async () => {
      const path = buildInstalledDisk("medium-first");
      const media = [{ path: image.iso, bootIndex: 0 }];
      const options = {
        name: "boot-medium-first",
        memoryMiB: 1024,
        media,
        disks: [{ serial: "system", path, bootIndex: 1 }],
      };
      await withVm(options, async (vm) => {
        await waitForConsole(vm, "A");
        await vm.shell.waitReady(BOOT_MS);
        expect(await readBootJson(vm)).toMatchObject({ mode: "disk", slot: "A" });
      });
    },
    2 * BOOT_MS,
  );
});
