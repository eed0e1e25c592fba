// budget: 4500 s
/**
 * Tests that each disk of a mirrored system boots alone with BIOS and with UEFI, and that a third disk can replace a
 * missing one.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { waitForClaimableMirror } from "./harness/claimable-mirror.ts";
import { createRawImage } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { createMirroredSystemOverlays } from "./harness/installed.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-mirror-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const BOOT_MS = 500_000;

describe("the first boot of a mirrored system", () => {
  // The disk replacement test below covers the fourth combination: BIOS without the second disk.
  for (const [firmware, gone] of [
    ["bios", "first"],
    ["ovmf", "second"],
    ["ovmf", "first"],
  ] as const) {
    test(
      `with ${firmware} and without its ${gone} disk reaches a claimable console that reports the degraded array`,
      async () => {
        const name = `mirror-${firmware}-without-${gone}`;
        const pair = await createMirroredSystemOverlays(image, join(directory, name));
        const disks = pair.filter(({ serial }) => serial !== gone);
        await withVm({ name, firmware, memoryMiB: 1024, disks, shell: false }, async (vm) => {
          await waitForClaimableMirror(vm, "degraded 1/2", BOOT_MS);
        });
      },
      3 * BOOT_MS,
    );
  }
});

describe("a disk of the mirrored system is replaced", () => {
  test(
    "by a blank one, which can then boot the machine alone",
    async () => {
      const operator = await createTestCctlUser();
      const [first] = await createMirroredSystemOverlays(image, join(directory, "replace"));
      const third = { serial: "third", path: createRawImage(join(directory, "third.raw"), 6144) };
      const replace = (old: string): readonly string[] => {
        return ["disk", "replace", "node1", "system", "--old", old, "--new", "third", "--yes"];
      };
      try {
        const both = { name: "mirror-replace", memoryMiB: 1536, disks: [first, third], forwards: [7443] };
        await withVm(both, async (vm) => {
          await operator.enroll(vm, "node1", BOOT_MS);
          // The enroll command is printed only once there is an address, so it can appear after this line.
          await vm.console.expect(/array: system raid1 degraded 1\/2/, BOOT_MS, { fromStart: true });
          const refused = await operator.cctl(replace("first"), BOOT_MS);
          expect([refused.exitCode, refused.stdout]).toEqual([1, ""]);
          expect(refused.stderr).toContain("holds the only complete copy of the system");
          expect(await vm.writeCount("third")).toBe(0);
          await operator.must(replace("second"), 1_500_000);
          await vm.console.expect(/array: system raid1 healthy 2\/2/, BOOT_MS);
          await vm.shell.waitReady(BOOT_MS);
          await vm.shell.must("echo kept >/var/lib/corium/mark && sync");
          const events = await operator.must(["events", "node1"]);
          expect(events).toMatch(/array system: replaced second with \S+.*serial third/);
          await vm.kill();
        });
        const alone = { name: "mirror-third", memoryMiB: 1024, disks: [{ ...third, bootIndex: 0 }] };
        await withVm(alone, async (vm) => {
          await vm.console.expect(/array: system raid1 degraded 1\/2/, BOOT_MS);
          await vm.shell.waitReady(BOOT_MS);
          expect(await vm.shell.must("cat /var/lib/corium/mark")).toBe("kept");
          expect(await vm.shell.must("systemctl --failed --no-legend --plain")).toBe("");
        });
      } finally {
        operator.dispose();
      }
    },
    5 * BOOT_MS,
  );
});
