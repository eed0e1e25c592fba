/** Records all disk writes of an installed node's first boot, with its data on a mirror, in one log. */
import { MIRRORED_NODE_DOCUMENT } from "./documents.ts";
import type { TestImage } from "./image.ts";
import { markClockSynchronized } from "./inside.ts";
import { createLoggedDisks, type LoggedDisks } from "./logged-disks.ts";
import { createTestCctlUser } from "../../../sandbox/qemu/node.ts";
import { withVm } from "../../../sandbox/qemu/vm.ts";

/** These disks follow the system disk in the image, in this order. */
const DISKS = [
  { serial: "data-a", sizeMiB: 512 },
  { serial: "data-b", sizeMiB: 512 },
  { serial: "bystander", sizeMiB: 64 },
];

export async function recordFirstBootWrites(image: TestImage, directory: string): Promise<LoggedDisks> {
  const { logged, machine } = await createLoggedDisks(image, directory, DISKS);
  const operator = await createTestCctlUser();
  try {
    await withVm({ name: "first-boot-log", memoryMiB: 1536, ...machine, forwards: [7443] }, async (vm) => {
      await vm.shell.waitReady(600_000);
      await markClockSynchronized(vm.shell);
      await operator.enroll(vm, "node1", 600_000, MIRRORED_NODE_DOCUMENT);
      await operator.waitInService("node1", 900_000);
      await vm.kill();
    });
  } finally {
    operator.dispose();
  }
  return logged;
}
