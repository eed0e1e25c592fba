// budget: 2400 s
/**
 * Tests a mirrored system on NVMe disks with 4096-byte sectors, booted with both disks and with one. Only UEFI can boot
 * from such disks.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { waitForClaimableMirror } from "./harness/claimable-mirror.ts";
import { createRawImage } from "./harness/disk.ts";
import { prepareDirectLiveBoot, getTestImage } from "./harness/image.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";

const BOOT_MS = 900_000;
const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-sectors-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const create4kDisk = (serial: string) =>
  ({ serial, path: createRawImage(join(directory, `${serial}.raw`), 6144), bus: "nvme", sectorBytes: 4096 }) as const;
const [first, second] = [create4kDisk("first"), create4kDisk("second")];
const document = `api: { enabled: true, awaitConfig: true }
install: { disk: { serial: first }, mirror: { serial: second } }
`;

describe("disks with sectors of 4096 bytes", () => {
  test(
    "are refused as install targets after a BIOS boot, with a hint to use UEFI",
    async () => {
      const live = {
        name: "sectors-bios",
        memoryMiB: 1536,
        disks: [first, second],
        ...prepareDirectLiveBoot(image, { document }),
      };
      await withVm(live, async (vm) => {
        await vm.console.expect(/has 4096-byte sectors, and this machine booted in BIOS mode/, BOOT_MS);
        await vm.console.expect(/switch the firmware to UEFI/, BOOT_MS);
        expect([await vm.writeCount("first"), await vm.writeCount("second")]).toEqual([0, 0]);
      });
    },
    BOOT_MS,
  );

  test(
    "are both installed to after a UEFI boot",
    async () => {
      const live = {
        name: "sectors-install",
        firmware: "ovmf",
        memoryMiB: 1536,
        disks: [first, second],
        isRebootExit: true,
        ...prepareDirectLiveBoot(image, { document }),
      } as const;
      await withVm(live, async (vm) => {
        await vm.console.expect(/reboot: Restarting system/, BOOT_MS);
        await vm.waitExit(60_000);
      });
    },
    2 * BOOT_MS,
  );

  for (const [name, disks, state] of [
    ["both", [{ ...first, bootIndex: 0 }, second], "healthy 2/2"],
    ["the second alone", [{ ...second, bootIndex: 0 }], "degraded 1/2"],
  ] as const) {
    test(
      `the system boots from ${name}`,
      async () => {
        const machine = { name: "sectors", firmware: "ovmf", memoryMiB: 1024, disks } as const;
        await withVm(machine, async (vm) => {
          await waitForClaimableMirror(vm, state, BOOT_MS);
          await vm.shell.waitReady(BOOT_MS);
          expect(await vm.shell.must("lsblk -dno LOG-SEC $(findmnt -no SOURCE /var/lib/corium)")).toContain("4096");
          expect(await vm.shell.must("systemctl --failed --no-legend --plain")).toBe("");
          await vm.kill();
        });
      },
      2 * BOOT_MS,
    );
  }
});
