/** Records all disk writes of an installed node's first boot, with its data on a mirror, in one log. */
import { MIRRORED_NODE } from "./documents.ts";
import type { TestImage } from "./image.ts";
import { synchronizeClock } from "./inside.ts";
import { logDisks, type LoggedDisks } from "./logged-disks.ts";
import { openOperator } from "../../../sandbox/qemu/node.ts";
import { withVm } from "../../../sandbox/qemu/vm.ts";

/** These disks follow the system disk in the image, in this order. */
const DISKS = [
  { serial: "data-a", sizeMiB: 512 },
  { serial: "data-b", sizeMiB: 512 },
  { serial: "bystander", sizeMiB: 64 },
];

export async function loggedFirstBoot(image: TestImage, directory: string): Promise<LoggedDisks> {
  const { logged, machine } = await logDisks(image, directory, DISKS);
  const operator = await openOperator();
  try {
    await withVm({ name: "first-boot-log", memoryMiB: 1536, ...machine, forwards: [7443] }, async (vm) => {
      await vm.shell.waitReady(600_000);
      await synchronizeClock(vm.shell);
      await operator.enroll(vm, "node1", 600_000, MIRRORED_NODE);
      await operator.waitInService("node1", 900_000);
      await vm.kill();
    });
  } finally {
    operator.dispose();
  }
  return logged;
}
