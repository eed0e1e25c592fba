// budget: 5400 s
/**
 * Tests disks with foreign data: they are refused by name before anything is written, wiped only with consent, and
 * never touched unless the document names them. One VM goes from the live system to its second boot. QEMU's write
 * counters and the disks' bytes are the proof, and each refusal is identified by its own message.
 */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeAnswer, OperationsAnswer } from "../../api/wire.ts";
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import type { Operation } from "../../api/records.ts";
import type { SignatureBytes } from "../loop/signatures.ts";
import {
  ataRaidSignatures,
  bcacheSignature,
  bluestoreSignature,
  btrfsSignature,
  ddfSignature,
  drbdSignature,
  luksSignature,
  lvmSignature,
  md090Signature,
  ntfsSignature,
  zfsLabelSignatures,
} from "../loop/signatures.ts";
import { qemuDiskDeviceId } from "../../sandbox/qemu/argv.ts";
import {
  createRawImage,
  makeFilesystemInPartition,
  makeForeignArray,
  runHostTool,
  writeImageBytes,
} from "./harness/disk.ts";
import { prepareDirectLiveBoot, getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { type Vm, withVm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";

const image = await getTestImage();
const operator = await createTestCctlUser();
const directory = mkdtempSync(join(tmpdir(), "corium-refusals-"));
afterAll(() => {
  operator.dispose();
  rmSync(directory, { recursive: true, force: true });
});

const MIB = 1024 * 1024;
const dataMiB = 256;
/** Each document makes the node inspect all of its two dozen disks three times. */
const LIMIT_MS = 900_000;
const POLLING = { limitMs: LIMIT_MS, everyMs: 5000 };
setDefaultTimeout(4 * LIMIT_MS);

interface FixtureDisk extends VmDiskOptions {
  readonly path: string;
}

/** Creates a disk. `file` names the image when two disks share a serial. */
const disk = (
  serial: string,
  overrides: Partial<VmDiskOptions> & { readonly file?: string; readonly MiB?: number } = {},
) => {
  const { file = serial, MiB = dataMiB, ...options } = overrides;
  return { serial, path: createRawImage(join(directory, `${file}.raw`), MiB), ...options } satisfies FixtureDisk;
};

const system = disk("system", { MiB: 6144, bootIndex: 1 });
// Only SCSI and NVMe disks report a model, which the messages include.
const oldExt4 = disk("old-ext4", { bus: "scsi" });
const foreignA = disk("foreign-a", { bus: "nvme" });
const foreignB = disk("foreign-b");
const partitioned = disk("gpt-ext4");
const blank = disk("blank");
const bystander = disk("bystander");
const strangerA = disk("stranger-a");
const strangerB = disk("stranger-b");
const twins = [disk("twin", { file: "twin-1" }), disk("twin", { file: "twin-2" })] as const;
const installed = disk("installed");
const small = disk("small", { MiB: 64 });

/**
 * Disks with other signatures that mark them as foreign. Each has 64 MiB, is on the same SCSI bus, and records the type
 * that wipefs and blkid report.
 */
const kindMiB = 64;
const kindBytes = kindMiB * MIB;
const createSignatureDisk = (serial: string, type: string, imprints: readonly SignatureBytes[]) => {
  const created = disk(serial, { bus: "scsi", MiB: kindMiB });
  for (const { offset, bytes } of imprints)
    writeImageBytes(created.path, offset < 0 ? kindBytes + offset : offset, bytes);
  return { ...created, type };
};
const kinds = [
  createSignatureDisk("k-lvm", "LVM2_member", lvmSignature()),
  createSignatureDisk("k-luks1", "crypto_LUKS", luksSignature(1)),
  createSignatureDisk("k-luks2", "crypto_LUKS", luksSignature(2)),
  createSignatureDisk("k-zfs", "zfs_member", zfsLabelSignatures(kindBytes, ["L2", "L3"])),
  createSignatureDisk("k-bcache", "bcache", bcacheSignature(3)),
  createSignatureDisk("k-ceph", "ceph_bluestore", bluestoreSignature()),
  createSignatureDisk("k-btrfs", "btrfs", btrfsSignature(kindBytes)),
  createSignatureDisk("k-ntfs", "ntfs", ntfsSignature(kindBytes)),
  createSignatureDisk("k-md090", "linux_raid_member", md090Signature(kindBytes)),
  createSignatureDisk("k-ddf", "ddf_raid_member", ddfSignature(kindBytes)),
  createSignatureDisk("k-isw", "isw_raid_member", ataRaidSignatures.isw()),
  createSignatureDisk("k-drbd", "drbd", drbdSignature()),
  createSignatureDisk("k-hibernated", "swsuspend", []),
];
const hibernated = kinds.at(-1)?.path ?? "";
await runHostTool(["mkswap", "-q", hibernated]);
writeImageBytes(hibernated, 4096 - 10, new TextEncoder().encode("S1SUSPEND\0"));

/** The disks that a refused document names. */
const refused = [oldExt4, foreignA, partitioned, blank, ...twins];
/** The disks that no document in this file names. */
const untouched = [foreignB, bystander, strangerA, strangerB];
const node = [system, ...refused, ...untouched, ...kinds];

const files = join(directory, "files");
mkdirSync(files);
writeFileSync(join(files, "photos.txt"), "somebody's only copy\n".repeat(1000));
const makeOldData = (path: string, label: string): Promise<string> =>
  runHostTool(["mkfs.ext4", "-q", "-F", "-L", label, "-d", files, path]);
await makeOldData(system.path, "OLD-ROOT");
await makeOldData(oldExt4.path, "PHOTOS");
await makeOldData(bystander.path, "BYSTANDER");
await makeFilesystemInPartition(partitioned.path, dataMiB);
makeForeignArray([foreignA.path, foreignB.path], { name: "theirs", level: 1, sizeMiB: dataMiB });
makeForeignArray([strangerA.path, strangerB.path], { name: "strangers", level: 1, sizeMiB: dataMiB });
const names = SYSTEM_PARTITIONS.map(({ name, typeGuid }) => `size=16MiB, type=${typeGuid}, name="${name}"`);
await runHostTool(["sfdisk", "--quiet", installed.path], ["label: gpt", ...names, ""].join("\n"));

for (const { path } of [...node, installed, small])
  await runHostTool(["cp", "--sparse=always", path, `${path}.before`]);

/** Expects every byte to match the earlier copy. qemu-img skips the holes that both images have. */
async function expectUnchanged(disks: readonly FixtureDisk[]): Promise<void> {
  for (const { path } of disks) {
    const compared = await runHostTool(["qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", path, `${path}.before`]);
    expect(compared).toBe("Images are identical.\n");
  }
}

/**
 * Lists the selected disks that were written to since the VM started, with their write counts. Disks are identified by
 * position, because two share a serial.
 */
async function listWrittenDisks(
  vm: Vm,
  all: readonly VmDiskOptions[],
  selected: readonly VmDiskOptions[],
): Promise<string[]> {
  const rows = (await vm.qmp.execute("query-blockstats")) as readonly {
    readonly qdev?: string;
    readonly stats: { readonly wr_operations: number };
  }[];
  return selected.flatMap((each) => {
    const id = qemuDiskDeviceId(all.indexOf(each));
    const row = rows.find(({ qdev }) => qdev?.split("/").includes(id) === true);
    if (row === undefined) throw new Error(`qemu has no counters of ${id} (${each.serial})`);
    return row.stats.wr_operations === 0 ? [] : [`${id} (${each.serial}): ${row.stats.wr_operations}`];
  });
}

const head = `role: single
cluster: { name: demo }
node: { name: node1 }
api: { enabled: true }
`;
const installOn = (install: string): string => `${head}install: ${install}\n`;
const storage = (wipe: boolean): string => `raid:
  - name: data
    level: 1
    devices: [{ serial: old-ext4 }, { serial: foreign-a }]
    mountPoint: /var/lib/k0s
    wipe: ${wipe}
disks:
  - { name: photos, device: { serial: gpt-ext4 }, mountPoint: /srv/photos, wipe: ${wipe} }
  - { name: scratch, device: { serial: blank }, mountPoint: /srv/scratch }
`;
const ambiguous = `  - { name: twin, device: { serial: twin }, mountPoint: /srv/twin, wipe: true }
`;
const forbidden = `${ambiguous}  - { name: sys, device: /dev/disk/by-id/virtio-system, mountPoint: /srv/sys, wipe: true }
`;
const everyKind = `disks:\n${kinds
  .map(({ serial }, at) => `  - { name: kind${at}, device: { serial: ${serial} }, mountPoint: /srv/kind${at} }\n`)
  .join("")}`;
const goodInstall = installOn("{ disk: { serial: system }, wipe: true }");

/** Waits for an operation that failed for this reason, ignoring other failures, and returns its message. */
async function waitForFailure(kind: Operation["kind"], reason: RegExp): Promise<string> {
  const deadline = performance.now() + LIMIT_MS;
  for (;;) {
    const result = await operator.cctl(["operations", "node1", "--output", "json"], LIMIT_MS);
    const all = result.exitCode === 0 ? (JSON.parse(result.stdout) as OperationsAnswer).operations : [];
    const found = all.find(({ kind: is, failureReason }) => is === kind && reason.test(failureReason ?? ""));
    if (found !== undefined) {
      expect(found.phase).toBe("failed");
      return found.failureReason ?? "";
    }
    if (performance.now() > deadline)
      throw new Error(`no ${kind} failed for ${String(reason)}: ${result.stdout}${result.stderr}`);
    await Bun.sleep(POLLING.everyMs);
  }
}

/** Retries, because the status omits a report that is late, as happens while the machine is still booting. */
function waitForArrays(): Promise<NodeAnswer["storage"]["arrays"]> {
  const readArrays = async () => {
    const found = (await operator.status("node1"))?.storage.arrays ?? [];
    return found.some(({ active }) => active === 2) && found;
  };
  return until("an array with two active members", readArrays, POLLING);
}

/**
 * Expects the pattern on the serial console. An emulated serial line occasionally doubles a character, so Enter is sent
 * to redraw the screen.
 */
async function expectOnConsole(vm: Vm, pattern: RegExp): Promise<void> {
  await vm.console.expect(/error: /, LIMIT_MS, { fromStart: true });
  for (let tries = 0; tries < 5; tries += 1) {
    try {
      await vm.console.expect(pattern, 30_000, { fromStart: true });
      return;
    } catch {
      vm.console.send("\n");
    }
  }
  await vm.console.expect(pattern, 30_000, { fromStart: true });
}

function expectBothTwins(reason: string): void {
  const listed = reason.split("\n").filter((line) => /^ *\/dev\/vd\w \(no model, serial twin, 256 MiB\)/.test(line));
  const why =
    /cannot be distinguished from \/dev\/vd\w: .*; has the same serial as \/dev\/vd\w, so the serial cannot select it$/;
  if (listed.filter((line) => why.test(line)).length !== 2) throw new Error(`not both are listed with why:\n${reason}`);
}

async function apply(document: string): Promise<void> {
  const path = join(directory, "document.yaml");
  writeFileSync(path, document);
  // Retries, because a claim restarts provisioning, and an operation is marked as failed shortly before its process
  // exits. A plan that was made during provisioning lists no disks, so it is stale afterwards.
  for (let tries = 0; ; tries += 1) {
    const result = await operator.cctl(["apply", "node1", "--file", path, "--yes"], LIMIT_MS);
    if (result.exitCode === 0) return;
    if (tries === 60 || !/is being provisioned|changed since the plan was made/.test(result.stderr))
      throw new Error(`cctl apply: exit ${result.exitCode}\n${result.stdout}${result.stderr}`);
    await Bun.sleep(POLLING.everyMs);
  }
}

/** Every VM in this file uses the same port, so that the address that cctl pinned stays valid. */
let apiPort = 0;
async function forward(vm: Vm): Promise<void> {
  expect(apiPort).not.toBe(0);
  expect(await vm.qmp.monitor(`hostfwd_add net0 tcp:127.0.0.1:${apiPort}-:7443`)).toBe("");
}

const memoryMiB = 1536;

describe("a live system", () => {
  test("refuses a foreign, an installed, a too small and an ambiguous disk and its own boot media, then installs", async () => {
    const disks = [system, installed, small, ...twins];
    const others = [installed, small, ...twins];
    const live = prepareDirectLiveBoot(image, { document: installOn("{ disk: { serial: system } }") });
    const media = [{ path: image.iso, as: "usb" as const }];
    const options = { name: "refusals-live", memoryMiB, disks, forwards: [7443], isRebootExit: true, ...live, media };
    await withVm(options, async (vm) => {
      apiPort = vm.port(7443);
      await operator.enroll(vm, "node1", LIMIT_MS);
      await expectOnConsole(
        vm,
        /error: install\.disk: disk \/dev\/vd\w \(no model, serial system, 6 GiB\) contains data: ext4 "OLD-ROOT" on the whole disk at 0x438/,
      );
      expect(await waitForFailure("install", /OLD-ROOT/)).toContain(
        "hint: use wipe: true to erase all data on this disk, or select a different disk",
      );

      await apply(installOn("{ disk: { serial: small } }"));
      const tooSmall = await waitForFailure("install", /serial small, 64 MiB\): the disk is too small/);
      const [, needed = "0"] = /it has 67108864 bytes, but at least (\d+) are required/.exec(tooSmall) ?? [];
      expect(Number(needed)).toBeGreaterThan(4096 * MIB);

      await apply(installOn("{ disk: { serial: installed }, wipe: true }"));
      expect(
        await waitForFailure("install", /contains a Corium installation, which wipe alone does not erase/),
      ).toContain("serial installed");

      await apply(installOn("{ disk: { bus: usb }, wipe: true }"));
      // Another USB disk may still appear, so the installer waits.
      const readWait = async () => (await operator.status("node1"))?.setup?.details?.join("\n") ?? false;
      expect(await until("the wait for a disk", readWait, POLLING)).toMatch(
        /install\.disk \{bus: usb\}:\n *\/dev\/sd\w \(.*the boot media of this system/,
      );

      await apply(installOn("{ disk: { serial: twin }, wipe: true }"));
      const twin = await waitForFailure("install", /no usable disk matches \{serial: twin\}/);
      expectBothTwins(twin);

      await apply(goodInstall + storage(false) + forbidden);
      await waitForFailure("install", /disks\[3\]\.device: disk \/dev\/vd\w \(.*\) is already used by install\.disk/);

      expect(await listWrittenDisks(vm, disks, disks)).toEqual([]);
      await vm.pause();
      await expectUnchanged(disks);
      await vm.resume();

      await apply(goodInstall + storage(false) + ambiguous);
      await vm.waitExit(LIMIT_MS);
    });
    await expectUnchanged(others);
  });
});

describe("a first boot from disk", () => {
  test("reports all foreign disks at once, wipes them with consent, and refuses a mounted one", async () => {
    await withVm({ name: "refusals-disk", memoryMiB, disks: node }, async (vm) => {
      await forward(vm);
      // All problems with the document are reported together. A model appears only if the bus provides one.
      const expectedMessages = [
        /raid\[0\]\.devices\[0\]: disk \/dev\/sd\w \(QEMU HARDDISK, serial old-ext4, 256 MiB\) contains data: ext4 "PHOTOS" on the whole disk at 0x438/,
        /raid\[0\]\.devices\[1\]: disk \/dev\/nvme0n1 \(QEMU NVMe Ctrl, serial foreign-a, 256 MiB\) contains data: linux_raid_member "otherhost:theirs" on the whole disk at 0x1000; it is a member of array theirs, together with \/dev\/vd\w \(no model, serial foreign-b, 256 MiB\)/,
        /disks\[0\]\.device: disk \/dev\/vd\w \(no model, serial gpt-ext4, 256 MiB\) contains data: .*gpt on the whole disk at .*ext4 .*on partition 1/,
        /disks\[2\]\.device: no usable disk matches \{serial: twin\}/,
        /disks\[3\]\.device: no usable disk matches \/dev\/disk\/by-id\/virtio-system/,
        /\(no model, serial system, 6 GiB\).*: the disk of the running system/,
      ];
      // The data disks were absent when the installation's document was confirmed, so the node stops at them.
      await waitForFailure("bootstrap", /PHOTOS/);
      await apply(head + storage(false) + forbidden);
      const reason = await waitForFailure("bootstrap", /disks\[3\]\.device/);
      for (const pattern of expectedMessages) await expectOnConsole(vm, pattern);
      for (const pattern of expectedMessages) expect(reason).toMatch(pattern);
      expectBothTwins(reason);
      expect(await operator.must(["operations", "node1"])).toContain("serial foreign-b");

      expect(await listWrittenDisks(vm, node, [...refused, ...untouched])).toEqual([]);
      await vm.pause();
      await expectUnchanged([...refused, ...untouched]);
      await vm.resume();

      await apply(head + everyKind);
      const signatureReason = await waitForFailure("bootstrap", /serial k-hibernated, 64 MiB\) contains data/);
      for (const { serial, type } of kinds)
        expect(signatureReason).toMatch(
          new RegExp(`serial ${serial}, 64 MiB\\) contains data: ([^\\n]*, )?${type} .*on the whole disk`),
        );
      expect(await listWrittenDisks(vm, node, [...refused, ...untouched, ...kinds])).toEqual([]);

      await vm.shell.waitReady(LIMIT_MS);
      await markClockSynchronized(vm.shell);
      await vm.shell.must("mkdir /run/old && mount /dev/disk/by-id/virtio-gpt-ext4-part1 /run/old");
      await apply(head + storage(true));
      const mounted = await waitForFailure("bootstrap", /in use/);
      expect(mounted).toMatch(/serial gpt-ext4, 256 MiB\) is in use by a mount at \/run\/old/);
      expect(mounted).not.toContain("contains data");
      await expectOnConsole(vm, /serial gpt-ext4, 256 MiB\) is in use by a mount at \/run\/old/);
      expect(await listWrittenDisks(vm, node, [oldExt4, foreignA, blank, ...twins, ...untouched])).toEqual([]);

      await vm.shell.must("umount /run/old");
      await operator.must(["retry", "node1", "--yes"], LIMIT_MS);
      await waitForFailure("bootstrap", /disks\[0\]\.device: \S+ would be erased, but the confirmed plan refused it/);
      expect(await listWrittenDisks(vm, node, [oldExt4, foreignA, blank])).toEqual([]);

      await apply(head + storage(true));
      await operator.waitInService("node1", LIMIT_MS);
      expect(await waitForArrays()).toMatchObject([{ name: "data", active: 2, expected: 2 }]);
      expect(
        await vm.shell.must("for at in /var/lib/k0s /srv/photos /srv/scratch; do findmnt -no FSTYPE $at; done"),
      ).toBe("ext4\next4\next4");
      // This shows that the write counters work: the disks that the document names were written to.
      expect(await listWrittenDisks(vm, node, [oldExt4, foreignA, partitioned, blank])).toHaveLength(4);
      expect(await listWrittenDisks(vm, node, [...twins, ...untouched, ...kinds])).toEqual([]);
      await vm.powerdown();
      await vm.waitExit(LIMIT_MS);
    });
    await expectUnchanged([...twins, ...untouched, ...kinds]);
  });

  test("is followed by a second boot that assembles its own array and no other", async () => {
    await withVm({ name: "refusals-again", memoryMiB, disks: node }, async (vm) => {
      await forward(vm);
      await operator.waitInService("node1", LIMIT_MS);
      expect(await waitForArrays()).toMatchObject([{ name: "data", active: 2, expected: 2 }]);
      await vm.shell.waitReady(LIMIT_MS);
      expect(await vm.shell.must("grep -c ^md /proc/mdstat")).toBe("1");
      expect(vm.console.text()).not.toContain("File exists");
      // The foreign array is complete and still left alone: the kernel sees both of its members.
      const strangers = "mdadm --examine /dev/disk/by-id/virtio-stranger-* | grep -c otherhost:strangers";
      expect(await vm.shell.must(strangers)).toBe("2");
      expect(await listWrittenDisks(vm, node, [...twins, ...untouched, ...kinds])).toEqual([]);
      await vm.powerdown();
      await vm.waitExit(LIMIT_MS);
    });
    await expectUnchanged([...twins, ...untouched, ...kinds]);
  });
});
