// budget: 4800 s
/**
 * Tests scrub, trim and SMART on a mirrored system with QEMU's virtio, NVMe, SCSI and ATA disks. The node's clock is
 * moved forward to make tasks due. One VM is used; each test continues from the previous one.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeAnswer } from "../../api/wire.ts";
import type { EventRecord } from "../../api/records.ts";
import { STATUS_CACHE_MAX_AGE_MS } from "../../supervisor/status/snapshot-cache.ts";
import { qemuDiskDeviceId } from "../../sandbox/qemu/argv.ts";
import { createRawImage } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createMirroredSystemOverlays } from "./harness/installed.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { findFreePort, startVm } from "../../sandbox/qemu/vm.ts";

const LIMIT_MS = 1_200_000;
const TEST_MS = 2 * LIMIT_MS;
const NODE = "node1";
const UNIT = "corium-disk-care.service";
const DOCUMENT = `role: single
cluster: { name: demo }
node: { name: ${NODE} }
api: { enabled: true }
raid:
  - { name: data, level: 1, devices: [{ serial: nvme }, { serial: scsi }], mountPoint: /srv/data }
luks:
  - { name: vault, device: { serial: vault }, unlock: passphrase, passphrase: not-a-secret-at-all, mountPoint: /srv/vault }
`;

const directory = mkdtempSync(join(tmpdir(), "corium-care-"));
const raw = (serial: string): string => createRawImage(join(directory, `${serial}.raw`), 96);
const disks: readonly VmDiskOptions[] = [
  { serial: "nvme", path: raw("nvme"), bus: "nvme" },
  { serial: "scsi", path: raw("scsi"), bus: "scsi" },
  { serial: "vault", path: raw("vault") },
  ...(await createMirroredSystemOverlays(await getTestImage(), directory)),
];
const options = {
  name: "disk-care",
  memoryMiB: 1536,
  disks,
  forwards: [7443],
  hostPorts: { 7443: await findFreePort() },
  extraArgs: ["-drive", `if=none,id=ata,format=raw,file=${raw("ata")}`, "-device", "ide-hd,drive=ata,serial=ata"],
};
const operator = await createTestCctlUser();
let vm = await startVm(options);
afterAll(async () => {
  await vm.stop();
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

const sh = (script: string): Promise<string> =>
  vm.shell.must(`md=/sys/block/$(basename $(readlink -f /dev/md/data))/md\n${script}`, LIMIT_MS);
const cctl = (verb: string, ...args: readonly string[]): Promise<string> =>
  operator.must([verb, NODE, ...args], LIMIT_MS);
/**
 * Waits until the cached status has expired, so that the result reflects what the shell just did, and then for a status
 * whose parts were all read in time.
 */
const status = (): Promise<NodeAnswer> =>
  Bun.sleep(STATUS_CACHE_MAX_AGE_MS).then(() => operator.waitInService(NODE, LIMIT_MS));
const readEventMessages = async (kind: RegExp): Promise<readonly string[]> =>
  (await cctl("events", "--output", "json"))
    .split("\n")
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line) as EventRecord)
    .flatMap((event) => (kind.test(event.kind) ? [event.message] : []));
const FAIL = `{ journalctl -u ${UNIT} -n 30; cat /proc/mdstat; grep -s . $md/*sync* $md/uuid; exit 1; } >&2`;
const runDiskHealthService = (): Promise<string> => sh(`systemctl start --wait ${UNIT} || ${FAIL}`);
const waitWhileServiceRuns = (condition: string): Promise<string> =>
  sh(`until ${condition}; do systemctl is-active -q ${UNIT} || ${FAIL}; sleep 2; done`);
/** This command succeeds once the latest check of the array `data` has passed a checkpoint. */
const IS_CHECK_UNDERWAY = "grep -q '^[1-9]' $md/sync_completed";

test(
  "queries the health of each kind of disk, and accepts disks without SMART",
  async () => {
    await operator.enroll(vm, NODE, LIMIT_MS, DOCUMENT);
    await vm.shell.waitReady(LIMIT_MS);
    await markClockSynchronized(vm.shell);
    await operator.waitInService(NODE, LIMIT_MS);
    await sh("mdadm --wait /dev/md/data; systemctl is-active corium-disk-care.timer");
    await runDiskHealthService();
    expect(await sh("systemctl show -P NextElapseUSecMonotonic corium-disk-care.timer")).toMatch(/^\d+(min|h)/);
    const { storage, health } = await status();
    const found = storage.care?.disks.map(({ serial, last, silence }) => `${serial} ${last?.health ?? silence}`);
    expect(found?.toSorted()).toEqual([
      "ata passed",
      "first unsupported",
      "nvme passed",
      "scsi unsupported",
      "second unsupported",
      "vault unsupported",
    ]);
    expect(health.checks.filter(({ name }) => name.startsWith("disk"))).toEqual([]);
  },
  TEST_MS,
);

test(
  "reports a disk that SMART predicts will fail as an event, a failed check and a metric",
  async () => {
    await vm.qmp.execute("qom-set", {
      path: `/machine/peripheral/${qemuDiskDeviceId(0)}`,
      property: "smart_critical_warning",
      value: 4,
    });
    await runDiskHealthService();
    expect(await readEventMessages(/^disk-failing/)).toEqual([
      expect.stringMatching(/serial nvme .* its reliability is degraded/),
    ]);
    await Bun.sleep(STATUS_CACHE_MAX_AGE_MS);
    expect(await cctl("status")).toContain("disk serial nvme (/dev/nvme0n1): is predicted by SMART to fail");
    expect(await operator.metrics(vm)).toContain(
      'corium_disk_health{device="/dev/nvme0n1",serial="nvme",health="failing"} 1',
    );
  },
  TEST_MS,
);

test(
  "trims filesystems and scrubs the system array after four weeks, and treats a running check as healthy",
  async () => {
    await sh(`set -e; head -c 1000000 /dev/urandom >/srv/data/kept; sha256sum /srv/data/kept >/var/kept.sum
    dd if=/dev/urandom of=/srv/data/gone bs=1M count=20 conv=fsync; rm /srv/data/gone; sync`);
    const allocated = (): number => statSync(vm.diskPath("nvme")).blocks * 512;
    const before = allocated();
    await sh(`set -e; echo 2000000 >/proc/sys/dev/raid/speed_limit_max; echo 2000000 >/proc/sys/dev/raid/speed_limit_min
    echo 300 >$md/sync_speed_min; echo 300 >$md/sync_speed_max
    systemctl stop systemd-timesyncd; date -s '+28 days'; systemctl start ${UNIT}`);
    await waitWhileServiceRuns(IS_CHECK_UNDERWAY);
    const { storage, health } = await status();
    expect(storage.arrays.map(({ state }) => state)).toEqual(["healthy", "checking"]);
    expect(health.checks).toContainEqual(expect.objectContaining({ name: "array data", ok: true }));
    expect(await readEventMessages(/^array-scrubbed/)).toEqual([
      expect.stringContaining("finished scrubbing array system"),
    ]);
    expect(storage.care?.trims.map(({ mount, state }) => `${mount} ${state}`)).toEqual([
      "/var trimmed",
      "/var/lib/corium trimmed",
      "/srv/data trimmed",
      "/srv/vault unsupported",
    ]);
    expect(before - allocated()).toBeGreaterThan(16_000_000);
  },
  TEST_MS,
);

test(
  "resumes the scrub after a power loss and finds mismatches, without losing or repeating reports",
  async () => {
    await waitWhileServiceRuns(`grep -qsa '"part":0,"position":[1-9][^}]*nvme' /var/lib/corium/corium.db*`);
    const before = (await status()).storage.care;
    const clock = await sh("sync; date -u +%FT%T");
    await vm.kill();
    await vm.stop();
    vm = await startVm({
      ...options,
      clock,
      extraArgs: [...options.extraArgs, "-global", "nvme.smart_critical_warning=4"],
    });
    await vm.shell.waitReady(LIMIT_MS);
    await operator.waitInService(NODE, LIMIT_MS);
    await sh("until mountpoint -q /srv/data && ! grep -q 'resync =' /proc/mdstat; do sleep 1; done");
    expect((await status()).storage.care).toMatchObject({ scrubs: before?.scrubs, trims: before?.trims });
    await sh(`echo 300 >$md/sync_speed_min; echo 300 >$md/sync_speed_max; systemctl start ${UNIT}`);
    await waitWhileServiceRuns(IS_CHECK_UNDERWAY);
    expect(Number(await sh("cat $md/sync_min"))).toBeGreaterThan(0);
    // Corrupts free space near the end of one member, bypassing md.
    await sh("dd if=/dev/urandom of=/dev/nvme0n1 bs=64K seek=1500 count=1 oflag=direct; sync");
    await sh(`echo 200000 >$md/sync_speed_max; while systemctl is-active -q ${UNIT}; do sleep 1; done`);
    expect(await operator.metrics(vm)).toContain('corium_scrub_mismatched_sectors{array="data"} 128\n');
    expect(await readEventMessages(/^array-mismatch/)).toEqual([
      expect.stringContaining("array data: the mirror copies differ in 128"),
    ]);
    expect(await readEventMessages(/^disk-failing/)).toHaveLength(1);
    expect(await readEventMessages(/^array-(degraded|rebuilding|failed)|^mirror/)).toEqual([]);
  },
  TEST_MS,
);

test(
  "replaces the failing disk while a check is running",
  async () => {
    await sh(`echo 300 >$md/sync_speed_max; echo check >$md/sync_action`);
    const replacing = operator.must(
      ["disk", "replace", NODE, "data", "--old", "nvme", "--new", "ata", "--yes"],
      LIMIT_MS,
    );
    await Promise.all([
      replacing,
      sh("until grep -q recover $md/sync_action; do sleep 1; done; echo 200000 >$md/sync_speed_max"),
    ]);
    const members = (await status()).storage.arrays[1]?.members?.map(({ serial, state }) => `${serial} ${state}`);
    expect(members?.toSorted()).toEqual(["ata active", "scsi active"]);
    await sh("sha256sum -c /var/kept.sum");
  },
  TEST_MS,
);
