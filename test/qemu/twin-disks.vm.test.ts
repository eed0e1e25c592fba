// budget: 2400 s
/** Runs a node whose data disks share a WWN, as in an enclosure, and of which one spins up late at every boot. */
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { findFreePort, startVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { createTestSequence } from "../support/sequence.ts";
import { createRawImage, hashDiskImage, makeFilesystem } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";

const LIMIT_MS = 900_000;
const DOCUMENT = `role: single
node: { name: node1 }
api: { enabled: true }
raid: [{ name: data, level: 1, devices: [{ serial: FIRST }, { serial: LATE }], mountPoint: /srv/data }]
`;
const operator = await createTestCctlUser();
const createTwin = (serial: string, isLate: boolean) =>
  ({
    serial,
    isLate,
    bus: "scsi",
    wwn: "0x5002538e00000001",
    path: createRawImage(join(operator.directory, `${serial}.raw`), 256),
  }) as const;
const [first, late, stranger] = [createTwin("FIRST", false), createTwin("LATE", true), createTwin("STRANGER", true)];
await makeFilesystem(stranger.path, "ext4", "archive");
const strangerHash = hashDiskImage(stranger.path);
const machine = {
  name: "twin-disks",
  memoryMiB: 1536,
  forwards: [7443],
  hostPorts: { 7443: await findFreePort() },
  disks: [await createSystemDiskOverlay(await getTestImage(), operator.directory), first, late, stranger],
  isRebootExit: true,
};
let vm: Vm = await startVm(machine);
afterAll(async () => {
  await vm.stop();
  operator.dispose();
});
const step = createTestSequence(LIMIT_MS);

const waitForArray = (active: number) =>
  until(
    `an array with ${active} active members`,
    async () => (await operator.status("node1"))?.storage.arrays.find((array) => array.active === active),
    { limitMs: LIMIT_MS, everyMs: 3000 },
  );

step("the first boot waits for the late disk, and mirrors the two disks", async () => {
  await operator.enroll(vm, "node1", LIMIT_MS);
  await vm.shell.waitReady(LIMIT_MS);
  await markClockSynchronized(vm.shell);
  await vm.shell.must(`cat >/etc/corium/config.yaml <<'EOF'\n${DOCUMENT}EOF`);
  await vm.console.expect(/waiting: a disk that matches .*LATE/, LIMIT_MS);
  expect(await vm.writeCount("FIRST")).toBe(0);
  await vm.plug("LATE");
  await operator.waitInService("node1", LIMIT_MS);
  expect(await waitForArray(2)).toMatchObject({ expected: 2 });
  await vm.shell.must("echo precious >/srv/data/file && sync");
});

step("a boot after a power loss waits for the late disk instead of degrading the array", async () => {
  await vm.kill();
  await vm.stop();
  vm = await startVm(machine);
  await vm.console.expect(/array data: waiting for members, found 1 of 2/, LIMIT_MS);
  await vm.plug("LATE");
  await vm.shell.waitReady(LIMIT_MS);
  await vm.shell.must("until mountpoint -q /srv/data; do sleep 1; done", LIMIT_MS);
  expect(await vm.shell.must("cat /srv/data/file /proc/mdstat")).toMatch(/^precious\n[^]*\[UU\]/);
});

step("a failing disk degrades the array, and the data stays", async () => {
  await vm.breakDisk("LATE", "failing");
  expect(await vm.shell.must("echo more >>/srv/data/file && sync && cat /srv/data/file", LIMIT_MS)).toBe(
    "precious\nmore",
  );
  expect(await waitForArray(1)).toMatchObject({ state: "degraded" });
});

step("a reset wipes the node's own disk, and not a stranger with the same WWN", async () => {
  await vm.pull("LATE");
  await vm.plug("STRANGER");
  await vm.shell.must("until lsblk -dno SERIAL | grep -q STRANGER; do sleep 1; done; udevadm settle", LIMIT_MS);
  const reset = ["reset", "node1", "--destroy-cluster", "--wipe-disks", "--yes", "--confirm", "node1"];
  const plan = await operator.must(reset, LIMIT_MS);
  expect(plan).toContain("FIRST");
  expect(plan).not.toContain("STRANGER");
  await vm.waitExit(LIMIT_MS);
  expect(Bun.spawnSync(["blkid", "--probe", first.path]).stdout.toString()).toBe("");
  expect(hashDiskImage(stranger.path)).toBe(strangerHash);
});
