// budget: 3000 s
/** Boots the gpu variant. The VM has no graphics card, so this shows only that the drivers load and find their firmware. */
import { afterAll, expect, test } from "bun:test";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { buildTestImage, prepareDirectLiveBoot } from "./harness/image.ts";

const TIMEOUT_MS = 600_000;
const image = await buildTestImage(undefined, undefined, ["--variant", "gpu"]);
const operator = await createTestCctlUser();
afterAll(() => operator.dispose());

test(
  "the Intel and AMD drivers load, their firmware is present, and the status names the variant",
  () =>
    withVm({ name: "gpu-variant", memoryMiB: 1536, forwards: [7443], ...prepareDirectLiveBoot(image) }, async (vm) => {
      const { shell } = vm;
      await operator.enroll(vm, "node1", TIMEOUT_MS);
      await shell.waitReady(TIMEOUT_MS);
      for (const module of ["amdgpu", "radeon", "i915", "xe"]) {
        await shell.must(`modprobe ${module} && test -d /sys/module/${module}`, TIMEOUT_MS);
        const present = `for file in $(modinfo -F firmware ${module}); do test -e /lib/firmware/$file && echo $file; done; true`;
        expect([module, await shell.must(present, TIMEOUT_MS)]).toEqual([module, expect.stringContaining(".bin")]);
      }
      // The stock image has the firmware for the graphics in AMD CPUs, but not for this graphics card.
      await shell.must("test -e /lib/firmware/amdgpu/polaris10_sdma.bin", TIMEOUT_MS);
      expect(await operator.must(["status", "node1"], TIMEOUT_MS)).toContain("variant gpu");
    }),
  3 * TIMEOUT_MS,
);
