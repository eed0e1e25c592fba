// budget: 3600 s
/** Two data disks change places during the installation's reboot, and the document selects one by its kernel name. */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { type Vm, findFreePort, startVm, withVm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createRawImage, hashDiskImage, makeFilesystem, makeFilesystemInPartition } from "./harness/disk.ts";
import { getTestImage, prepareDirectLiveBoot } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";

const LIMIT_MS = 1_200_000;
const image = await getTestImage();
const operator = await createTestCctlUser();
const createDisk = (serial: string, sizeMiB: number) => ({
  serial,
  path: createRawImage(join(operator.directory, `${serial}.raw`), sizeMiB),
});
const system: VmDiskOptions = createDisk("system", 6144);
const [blank, keep, old] = [createDisk("blank", 128), createDisk("keep", 128), createDisk("old", 128)];
await makeFilesystem(keep.path, "ext4", "archive");
await makeFilesystemInPartition(old.path, 128);
const keepHash = hashDiskImage(keep.path);
const machine = { memoryMiB: 1536, forwards: [7443], hostPorts: { 7443: await findFreePort() } };

function apply(device: string): Promise<string> {
  const document = `role: single
install: { disk: { serial: system } }
disks:
  - { name: data, device: ${device}, mountPoint: /srv/data }
  - { name: scratch, device: { serial: old }, wipe: true, mountPoint: /srv/scratch }
`;
  writeFileSync(join(operator.directory, "node.yaml"), document);
  return operator.must(["apply", "node1", "-f", "node.yaml", "--yes"], LIMIT_MS);
}

let vm: Vm | undefined;
afterAll(async () => {
  await vm?.stop();
  operator.dispose();
}, LIMIT_MS);

const step = createTestSequence(LIMIT_MS);
let failure = "";

step("the machine installs after a plan in which /dev/vdb is blank", async () => {
  const live = { name: "swapped-disks-install", disks: [system, blank, keep, old], isRebootExit: true };
  await withVm({ ...machine, ...live, ...prepareDirectLiveBoot(image) }, async (installer) => {
    await operator.enroll(installer, "node1", LIMIT_MS);
    const plan = await apply("/dev/vdb");
    expect(plan).toContain("/dev/vdb (no model, serial blank, 128 MiB): data disk data at /srv/data; blank");
    await installer.console.expect(/reboot: Restarting system/, LIMIT_MS, { unless: /^error: .*\n|Kernel panic.*/m });
    await installer.waitExit(120_000);
  });
});

step("the first boot stops without a write when /dev/vdb is the disk with data", async () => {
  vm = await startVm({ ...machine, name: "swapped-disks", disks: [{ ...system, bootIndex: 0 }, keep, blank, old] });
  await vm.console.expect(/^phase: /m, LIMIT_MS);
  await vm.shell.waitReady(LIMIT_MS);
  await markClockSynchronized(vm.shell);
  const hasEnded = async () => {
    const status = await operator.status("node1");
    return (status?.bootstrapped === true || status?.setup?.state === "failed") && status;
  };
  const { setup } = await until("the end of the first boot", hasEnded, { limitMs: LIMIT_MS, everyMs: 3000 });
  failure = setup?.error?.join("\n") ?? "";
  for (const { serial } of [keep, blank, old]) expect(await vm.writeCount(serial)).toBe(0);
  expect(failure).toContain("disks[0].device: /dev/vdb is not the disk that was confirmed");
  // The live system and the installed one see the same partitions and signatures on a disk that has not changed.
  expect(failure).not.toContain("disks[1]");
});

step("following the hint puts the node into service, and the disk with data is unchanged", async () => {
  expect(failure).toContain("cctl apply");
  await apply(/set disks\[0\]\.device to (.*)/.exec(failure)?.[1] ?? "");
  await operator.waitInService("node1", LIMIT_MS);
  expect(await vm?.shell.must("lsblk -dno SERIAL $(findmnt -no SOURCE /srv/data)")).toBe("blank");
  await vm?.shell.must("sync");
  await vm?.kill();
  expect(hashDiskImage(keep.path)).toBe(keepHash);
});
