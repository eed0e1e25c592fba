// budget: 2400 s
/**
 * Tests a mirrored system that is installed but has never booted. Overlays of the pair boot with one disk, with both,
 * and with the other one. test/qemu/mirror-alone.vm.test.ts covers the other combinations of disk and firmware.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { waitForClaimableMirror } from "./harness/claimable-mirror.ts";
import { getTestImage } from "./harness/image.ts";
import { createMirroredSystemOverlays } from "./harness/installed.ts";
import { withVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-mirror-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Four times the duration of a boot under TCG on an idle host. */
const BOOT_MS = 500_000;

interface BootJson {
  readonly isMirrored?: boolean;
  readonly partUuids: Readonly<Record<string, string>>;
}
const readBootJson = async (vm: Vm): Promise<BootJson> =>
  JSON.parse(await vm.shell.must("cat /run/corium/boot.json")) as BootJson;
const readBootEnvGeneration = async (vm: Vm): Promise<number> =>
  (JSON.parse(await vm.shell.must("corium bootstate show", BOOT_MS)) as { readonly generation: number }).generation;

async function waitUntilClaimable(vm: Vm, mirrorState: string): Promise<void> {
  await waitForClaimableMirror(vm, mirrorState, BOOT_MS);
  await vm.shell.waitReady(BOOT_MS);
}

const DEGRADED = "degraded 1/2";
const HEALTHY = "healthy 2/2";
const MARK = "/var/lib/corium/mark";
/** This command counts the arrays in /proc/mdstat by member state, such as `[UU]`. */
const COUNT_MEMBER_STATES = "grep -o '\\[[U_]*\\]$' /proc/mdstat | sort | uniq -c | tr -s ' '";

const [first, second] = await createMirroredSystemOverlays(image, directory);

describe("a mirrored system", () => {
  let before: BootJson | undefined;
  let generation = 0;

  test(
    "boots without its second disk, reports it, and keeps changes made meanwhile",
    async () => {
      await withVm({ name: "mirror-first", memoryMiB: 1024, disks: [first] }, async (vm) => {
        await vm.console.expect(/array corium-\S+ is DEGRADED: started with 1 of 2 disks/, BOOT_MS);
        await waitUntilClaimable(vm, DEGRADED);
        before = await readBootJson(vm);
        expect(before).toMatchObject({ mode: "disk", slot: "A", isMirrored: true });
        expect(await vm.shell.must(COUNT_MEMBER_STATES)).toBe(" 6 [U_]");
        await vm.shell.must("corium bootstate set-state B bad", BOOT_MS);
        generation = await readBootEnvGeneration(vm);
        await vm.shell.must(`echo newer >${MARK} && sync`);
        expect(await vm.shell.must("systemctl --failed --no-legend --plain")).toBe("");
        await vm.kill();
      });
    },
    3 * BOOT_MS,
  );

  test(
    "uses the newer state although the stale disk comes first, and resyncs it automatically",
    async () => {
      const disks = [
        { ...second, bootIndex: 0 },
        { ...first, bootIndex: 1 },
      ];
      await withVm({ name: "mirror-stale-first", memoryMiB: 1024, disks }, async (vm) => {
        await waitUntilClaimable(vm, HEALTHY);
        const { shell } = vm;
        expect((await readBootJson(vm)).partUuids).toEqual(before?.partUuids ?? {});
        expect(await shell.must(`cat ${MARK}`)).toBe("newer");
        // The node raises the generation once in each boot in which it finds the mirror degraded.
        generation += 1;
        expect(await readBootEnvGeneration(vm)).toBe(generation);
        expect(await shell.must(COUNT_MEMBER_STATES)).toBe(" 6 [UU]");
        // vda is the stale disk. Its ESP is rewritten once all its array members are in sync.
        const copied = /copied the boot loader and boot environment from \/dev\/vdb to \/dev\/vda/;
        await vm.console.expect(copied, BOOT_MS, { fromStart: true });
        await shell.must(`set -e
          for disk in vda vdb; do
            mkdir -p /run/t/$disk; mount -o ro /dev/\${disk}2 /run/t/$disk
          done
          rc=0; diff -r /run/t/vda /run/t/vdb || rc=1
          umount /run/t/vda /run/t/vdb
          cmp -n 440 /dev/vda /dev/vdb; cmp /dev/vda1 /dev/vdb1; exit $rc`);
        await shell.must("corium bootstate set-state B bad && sync", BOOT_MS);
        await vm.kill();
      });
    },
    3 * BOOT_MS,
  );

  test(
    "boots from the resynced disk when the other one is missing",
    async () => {
      const disks = [{ ...second, bootIndex: 0 }];
      await withVm({ name: "mirror-second", firmware: "ovmf", memoryMiB: 1024, disks }, async (vm) => {
        await waitUntilClaimable(vm, DEGRADED);
        expect((await readBootJson(vm)).partUuids["esp"]).not.toBe(before?.partUuids["esp"] ?? "");
        expect(await vm.shell.must(`cat ${MARK}`)).toBe("newer");
        expect(await readBootEnvGeneration(vm)).toBe(generation + 1);
      });
    },
    3 * BOOT_MS,
  );
});
