// budget: 4800 s
/**
 * Tests power loss on RAID 5 and 6 during the initial build, before the node is in service, and while degraded. One VM
 * boots three times; each test continues from the previous one.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createRawImage, readImageBytes, hashDiskImage } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { findFreePort, startVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

/** This timeout only catches hangs. */
const LIMIT_MS = 1_000_000;
setDefaultTimeout(4 * LIMIT_MS);

/**
 * The member count of each array. `native` has 4096-byte sectors, and the partial parity log that the
 * previous release gave a RAID 5.
 */
const MEMBERS = { native: 3, older: 3, double: 4 } as const;
type ArrayName = keyof typeof MEMBERS;
const NAMES = Object.keys(MEMBERS) as ArrayName[];
const MOUNT_POINTS = { native: "/srv/native", older: "/srv/older", double: "/var/lib/k0s" } as const;
const serials = (name: ArrayName): string[] => Array.from({ length: MEMBERS[name] }, (_, role) => `${name}-${role}`);
const devices = (name: ArrayName): string => JSON.stringify(serials(name).map((serial) => ({ serial })));
const DOCUMENT = `role: single
node: { name: node1 }
api: { enabled: true }
raid:
  - { name: native, level: 5, devices: ${devices("native")}, mountPoint: ${MOUNT_POINTS.native} }
  - { name: older, level: 5, devices: ${devices("older")}, mountPoint: ${MOUNT_POINTS.older} }
  - { name: double, level: 6, devices: ${devices("double")}, filesystem: none }
luks:
  - { name: vault, device: /dev/md/double, unlock: passphrase, passphrase: only-for-this-test, mountPoint: ${MOUNT_POINTS.double} }
`;

/**
 * Wraps mdadm until the next boot, so that it creates the array `native` with a partial parity log. The log cannot be
 * added later, because an array that was created with a bitmap on these small disks has no space for it.
 */
const CREATE_NATIVE_WITH_LOG = `cp /usr/sbin/mdadm /var/lib/mdadm; cat >/var/lib/wrapper <<'END'
#!/bin/sh
[ "$1 $2" != "--create /dev/md/native" ] || set -- $(echo "$@" | sed 's/internal --force/none --consistency-policy=ppl/')
exec /var/lib/mdadm "$@"
END
chmod +x /var/lib/wrapper; mount --bind /var/lib/wrapper /usr/sbin/mdadm; mdadm --version`;

const directory = mkdtempSync(join(tmpdir(), "corium-array-cuts-"));
const fileOf = (serial: string): string => join(directory, `${serial}.raw`);
const disks = [...NAMES.flatMap(serials), "fresh"].map((serial): VmDiskOptions => {
  return { serial, path: createRawImage(fileOf(serial), 48), sectorBytes: serial.startsWith("native") ? 4096 : 512 };
});
const system = await createSystemDiskOverlay(await getTestImage(), directory);
const operator = await createTestCctlUser();
const port = await findFreePort();
let vm: Vm;
afterAll(async () => {
  await vm.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

async function boot(name: string, without: readonly string[] = []): Promise<void> {
  vm = await startVm({
    name: `array-cuts-${name}`,
    memoryMiB: 1536,
    disks: [system, ...disks.filter(({ serial }) => !without.includes(serial))],
    forwards: [7443],
    hostPorts: { 7443: port },
  });
  await vm.shell.waitReady(LIMIT_MS);
}

const sh = (script: string): Promise<string> => vm.shell.must(script, LIMIT_MS);
const cctl = (...argv: string[]): Promise<string> => operator.must(argv, LIMIT_MS);
const md = (name: ArrayName): string => `/sys/block/$(basename $(readlink -f /dev/md/${name}))/md`;
const failMember = (name: ArrayName, role: number): Promise<string> =>
  sh(`mdadm /dev/md/${name} --fail $(readlink -f /dev/disk/by-id/virtio-${name}-${role})`);

async function until(condition: string): Promise<void> {
  const deadline = performance.now() + LIMIT_MS;
  while ((await sh(`if ${condition}; then echo yes; fi`)).trim() !== "yes") {
    if (performance.now() > deadline)
      throw new Error(`never: ${condition}\n${await sh("cat /proc/mdstat; journalctl --boot --no-pager -n 80")}`);
    await Bun.sleep(5000);
  }
}
const waitUntilHealthy = (name: ArrayName): Promise<void> =>
  until(`grep -qx 0 ${md(name)}/degraded && grep -qx idle ${md(name)}/sync_action`);

const written = new Map<ArrayName, string>();
const digest = (name: ArrayName): Promise<string> =>
  sh(`cat ${MOUNT_POINTS[name]}/content-* | sha256sum; findmnt -no TARGET ${MOUNT_POINTS[name]}`);

async function expectContent(...names: ArrayName[]): Promise<void> {
  for (const name of names) {
    await until(`mountpoint -q ${MOUNT_POINTS[name]}`);
    await sh("echo 1 >/proc/sys/vm/drop_caches");
    expect(await digest(name)).toBe(written.get(name) ?? "nothing was written");
  }
}

/** Adds a file to each array, then cuts the power while `native` is still being written to. */
async function writeAndCut(file: string): Promise<void> {
  for (const name of NAMES) {
    // With a delay of 0, md never marks an idle array clean, so the array is dirty whenever the power is cut.
    await sh(
      `echo 0 >${md(name)}/safe_mode_delay; head -c 3000000 /dev/urandom >${MOUNT_POINTS[name]}/content-${file}; sync`,
    );
    written.set(name, await digest(name));
  }
  const write = `dd if=/dev/urandom of=${MOUNT_POINTS.native}/busy-${file} bs=12k count=200 oflag=direct conv=notrunc status=none`;
  await sh(`${write}; sync; systemd-run --quiet sh -c 'while ${write}; do :; done'`);
  await Bun.sleep(2000);
  await vm.kill();
  await vm.stop();
  // The superblock's `resync_offset` is all ones when the array is clean.
  for (const name of NAMES) expect(readImageBytes(fileOf(`${name}-1`), 4096 + 208, 8).readBigInt64LE()).not.toBe(-1n);
}

const hashMembers = (name: ArrayName): string[] =>
  [...serials(name), ...(name === "older" ? ["fresh"] : [])].map((serial) => hashDiskImage(fileOf(serial)));
const expectedHashes = new Map<ArrayName, string[]>();
const expectUntouched = (name: ArrayName): void => expect(hashMembers(name)).toEqual(expectedHashes.get(name) ?? []);
const countPplStarts = async (): Promise<number> =>
  (await sh("dmesg | grep md/raid")).match(/starting dirty degraded array with PPL/g)?.length ?? 0;

test("RAID 5 starts again after a power loss during its initial build", async () => {
  await boot("first");
  await markClockSynchronized(vm.shell);
  await sh(CREATE_NATIVE_WITH_LOG);
  // Holds back the array builds and the first boot, so that neither finishes before the power loss.
  const held = "/run/systemd/system/k0scontroller.service.d";
  await sh(`modprobe md_mod; echo 1 | tee /proc/sys/dev/raid/speed_limit_min /proc/sys/dev/raid/speed_limit_max
    mkdir -p ${held}; printf '[Service]\\nTimeoutStartSec=infinity\\nExecStartPre=/bin/sleep infinity\\n' >${held}/held.conf`);
  await operator.enroll(vm, "node1", LIMIT_MS, DOCUMENT);
  await until("systemctl is-active k0scontroller | grep -q activating || systemctl -q is-failed corium-bootstrap");
  await sh(`mountpoint ${MOUNT_POINTS.double} || { journalctl --no-pager -n 60; false; }`);
  await failMember("double", 3);
  expect(await sh(`cat ${md("native")}/sync_action ${md("older")}/sync_action`)).toBe("recover\nresync");
  await sh("test ! -e /var/lib/corium/bootstrapped");
  await writeAndCut("first");
  expectedHashes.set("double", hashMembers("double"));

  await boot("second");
  await expectContent("native", "older");
  expect(await countPplStarts()).toBe(1);
});

test("a first boot interrupted with a degraded RAID 6 names the command to run, and continues after it", async () => {
  await until("systemctl -q is-failed corium-bootstrap");
  expect(await cctl("operations", "node1", "--output", "json")).toContain("cctl array start NODE double");
  expectUntouched("double");
  expect(await cctl("array", "start", "node1", "double", "--yes")).toContain("cctl retry");
  await cctl("retry", "node1", "--yes");
  await operator.waitInService("node1", LIMIT_MS);
  for (const name of NAMES) await waitUntilHealthy(name);
  await expectContent(...NAMES);
});

test("replaces a working disk in a RAID 5 array", async () => {
  await cctl("disk", "replace", "node1", "older", "--old", "older-2", "--new", "fresh", "--yes");
  await waitUntilHealthy("older");
});

test("RAID 5 with a partial parity log starts again after a power loss while degraded", async () => {
  // From here on, the first member's data is reconstructed from the parity that the builds wrote.
  for (const name of NAMES) await failMember(name, 0);
  await writeAndCut("second");
  for (const name of ["older", "double"] as const) expectedHashes.set(name, hashMembers(name));

  await boot("third", ["older-0"]);
  await expectContent("native");
  expect(await countPplStarts()).toBe(1);
  // The stale member is still attached, and is rebuilt in full.
  await waitUntilHealthy("native");
  await expectContent("native");
});

test("a dirty degraded RAID 6 waits untouched until cctl confirms, then volume, mount and k0s come up", async () => {
  // Waits until systemd has given up on the devices, as it would have by the time an operator arrives.
  await until("systemctl -q is-failed corium-arrays && ! systemctl list-jobs | grep -q 'by.x2duuid'");
  await sh("! systemctl -q is-active k0scontroller");
  const health = await operator.cctl(["health", "node1"], LIMIT_MS);
  expect(health.stdout + health.stderr).toContain("cctl array start node1 double");
  expect(await cctl("status", "node1")).toContain("cctl array start node1 older");
  const unconfirmed = await operator.cctl(["array", "start", "node1", "double"], LIMIT_MS);
  expect([unconfirmed.exitCode, unconfirmed.stdout]).toEqual([1, expect.stringContaining("what may be lost")]);
  expect(unconfirmed.stdout).toMatch(/out of date, will be left out.*: serial double-0\n/);
  expectUntouched("double");

  expect(await cctl("array", "start", "node1", "double", "--yes")).toContain("started with 3 of 4 members");
  await expectContent("double");
  await until("systemctl -q is-active k0scontroller");
  await waitUntilHealthy("double");
  await expectContent("double");
  expect(await cctl("events", "node1", "--output", "json")).toMatch(/(array-awaits-start.*array-started.*){2}/s);
});

test("a RAID 5 with a bitmap waits untouched until it is confirmed on the console", async () => {
  await vm.console.expect(/array: older raid5 inactive 2\/3; needs confirmation to start: press a/, LIMIT_MS);
  vm.console.send("a\n");
  await vm.console.expect(/serial older-0[^]*what may be lost[^]*type: start older[^]*go back/, LIMIT_MS);
  expectUntouched("older");
  // Input that arrives immediately is discarded as pasted before the prompt.
  await Bun.sleep(2000);
  vm.console.send("start older\n");
  await vm.console.expect(/array older was started with 2 of 3 members/, LIMIT_MS);
  await expectContent(...NAMES);
  expect((await sh("cat /sys/module/md_mod/parameters/start_dirty_degraded")).trim()).toBe("0");
});
