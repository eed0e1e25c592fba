import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { DisksInUseInventory } from "../lib/core/disk.ts";
import type { BootFacts } from "../lib/core/paths.ts";
import type { ExecRequest } from "../lib/core/ports.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import { readDisksInUse, readDiskInventory } from "./read-inventory.ts";
import { describeDiskContent, diskHoldsData } from "./describe.ts";
import type { ArrayMemberInfo } from "./inventory.ts";
import { buildDiskInventory, getDiskBus, indexDevicesByKernelName } from "./inventory.ts";
import { parseLsblk } from "./parse.ts";
import { unwrap } from "../test/support/unwrap.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const sample = (name: string): string => readFileSync(join(import.meta.dir, "testdata", name)).toString("utf8");
const hasSample = (name: string): boolean => {
  try {
    return readFileSync(join(import.meta.dir, "testdata", name)).length > 0;
  } catch {
    return false;
  }
};

/** Maps each device path of the captured machine to its serial number without the `FD-` prefix. */
const serials: Readonly<Record<string, string>> = Object.fromEntries(
  [...indexDevicesByKernelName(unwrap(parseLsblk(sample("lsblk-json-b-O-foreign-disks-idle.txt")))).values()].map(
    (node) => [node.path, (node.serial ?? "").replace("FD-", "")],
  ),
);

/** Reads the inventory from a fake host whose tools replay output captured on a real machine. */
async function readCapturedInventory(lsblk: string, boot = {}) {
  const replaySample = (prefix: string) => (request: ExecRequest) => {
    const path = request.argv.at(-1) ?? "";
    const part = /^\/dev\/sdj(\d)$/.exec(path)?.[1];
    const name = part === undefined ? `${prefix}-${serials[path]}.txt` : `${prefix}-gpt-part${part}.txt`;
    const text = hasSample(name) ? sample(name) : "";
    const rc = /^rc=(\d+)$/m.exec(text)?.[1];
    return {
      stdout: text.replace(/^rc=\d+\n?/m, ""),
      exitCode: rc === undefined ? (hasSample(name) ? 0 : 2) : Number(rc),
    };
  };
  const host = fakeHost({
    files: {
      "/sys/class/block/sda/holders/md127": "",
      "/sys/class/block/sdb/holders/md127": "",
      "/sys/class/block/sdg/holders/md9": "",
    },
    programs: {
      udevadm: (request) => (request.argv[1] === "settle" ? "" : replaySample("udevadm-info")(withName(request))),
      lsblk: () => sample(lsblk),
      wipefs: (request) => ({ ...replaySample("wipefs-J")(request), exitCode: 0 }),
      blkid: replaySample("blkid-p-export"),
      mdadm: (request) =>
        request.argv.includes("--export")
          ? replaySample("mdadm-examine-export")(request)
          : replaySample("mdadm-examine")(request),
    },
  });
  if (lsblk.includes("idle")) {
    for (const name of ["sda/holders/md127", "sdb/holders/md127", "sdg/holders/md9"])
      host.drop(`/sys/class/block/${name}`);
  }
  const read = await readDiskInventory(host, { mode: "live", ...boot });
  return { inventory: unwrap(read), calls: host.calls, host };
}

const withName = (request: ExecRequest): ExecRequest => ({
  argv: [...request.argv.slice(0, -1), (request.argv.at(-1) ?? "").replace("--name=", "")],
});

describe("readInventory on eighteen foreign disks", () => {
  test("reports the content of each disk and partition", async () => {
    const { inventory } = await readCapturedInventory("lsblk-json-b-O-foreign-disks-idle.txt");
    const content = Object.fromEntries(
      inventory.disks.map((disk) => [disk.identity.serial ?? disk.path, describeDiskContent(disk)]),
    );
    expect(content).toMatchObject({
      "FD-md12a": 'linux_raid_member "otherbox:foreign12" on the whole disk at 0x1000',
      "FD-md10a":
        'linux_raid_member "otherbox:foreign10" on the whole disk at 0x5ffe000, ext4 "f10" on the whole disk at 0x438',
      "FD-lvm1": "LVM2_member on the whole disk at 0x218",
      "FD-bcb": "bcache on the whole disk at 0x1018",
      "FD-swp": 'swsuspend "hib" on the whole disk at 0xff6',
      "FD-ddfa": "ddf_raid_member on the whole disk at 0x5fffe00",
      "FD-zer": "",
    });
    expect(content["FD-gpt"]).toStartWith("gpt on the whole disk at 0x200, gpt on the whole disk at 0x18fffe00, vfat");
    expect(content["FD-gpt"]).toContain("on partition 2");
    const probed = inventory.disks.filter((disk) =>
      hasSample(`wipefs-J-${disk.identity.serial?.replace("FD-", "")}.txt`),
    );
    expect(probed.length).toBe(14);
    expect(probed.filter((disk) => !diskHoldsData(disk)).map((disk) => disk.identity.serial)).toEqual(["FD-zer"]);
  });

  test("marks the disk that holds the live system's root as the boot media", async () => {
    const medium = { medium: { device: "/dev/vda", mountPoint: "/run/ap/lower" } };
    const { inventory } = await readCapturedInventory("lsblk-json-b-O-foreign-disks-idle.txt", medium);
    expect(inventory.disks.filter((disk) => disk.isBootMedium).map((disk) => disk.path)).toEqual(["/dev/vda"]);
  });

  test("combines links and identity from udev and lsblk, and omits links that change between boots", async () => {
    const { inventory } = await readCapturedInventory("lsblk-json-b-O-foreign-disks-idle.txt");
    expect(inventory.disks.find((disk) => disk.path === "/dev/sda")).toMatchObject({
      links: ["/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_FD-md12a", "/dev/disk/by-path/pci-0000:00:04.0-scsi-0:0:0:0"],
      identity: { serial: "FD-md12a", model: "QEMU HARDDISK", sizeBytes: 100663296 },
      bus: "virtio",
    });
  });

  test("finds stopped arrays by their superblocks", async () => {
    const { inventory } = await readCapturedInventory("lsblk-json-b-O-foreign-disks-idle.txt");
    expect(inventory.arrays.map(({ name, level, memberPaths }) => ({ name, level, memberPaths }))).toContainEqual({
      name: "foreign12",
      level: "raid1",
      memberPaths: ["/dev/sda", "/dev/sdb"],
    });
    expect(inventory.arrays.every((array) => array.path === undefined)).toBe(true);
  });

  test("starts four programs for a partition", async () => {
    const { calls } = await readCapturedInventory("lsblk-json-b-O-foreign-disks-idle.txt");
    const programs = calls.filter((call) => /^exec .*\/dev\/sdj1\b/.test(call)).map((call) => call.split(" ")[1]);
    expect(programs).toEqual(["dd", "dd", "wipefs", "blkid"]);
  });

  test("runs only read-only commands, and skips mdadm for a disk without a superblock", async () => {
    const { calls } = await readCapturedInventory("lsblk-json-b-O-foreign-disks-idle.txt");
    const programs = calls.filter((call) => call.startsWith("exec "));
    expect(programs.length).toBeGreaterThan(40);
    for (const call of programs)
      expect(call).toMatch(
        /^exec (udevadm settle|udevadm info|lsblk --json|wipefs -J \/dev|blkid -p|mdadm --examine|blockdev --getsize64|dd if=\S+ of=\/dev\/null )/,
      );
    expect(programs.filter((call) => call.startsWith("exec mdadm") && call.endsWith("/dev/sdn"))).toEqual([]);
    expect(calls.filter((call) => /^files\.(write|remove|rename|mkdir|symlink|keep)/.test(call))).toEqual([]);
  });
});

describe("readInventory on a machine with a running array", () => {
  test("reports an idle array as the user of both members, and finds in sysfs an inactive array that lsblk hides", async () => {
    const { inventory } = await readCapturedInventory("lsblk-json-b-O-one-array.txt");
    const users = Object.fromEntries(inventory.disks.map((disk) => [disk.path, disk.users]));
    expect(users["/dev/sda"]).toEqual([{ kind: "md", name: "md127", isBusy: false }]);
    expect(users["/dev/sdb"]).toEqual([{ kind: "md", name: "md127", isBusy: false }]);
    expect(users["/dev/sdg"]).toEqual([{ kind: "md", name: "md9", isBusy: false }]);
    expect(inventory.arrays.find((array) => array.name === "foreign12")?.path).toBe("/dev/md127");
  });
});

const pickUsageFields = ({ disks }: DisksInUseInventory) =>
  disks.map(({ path, identity, users, isBootMedium }) => ({ path, identity, users, isBootMedium }));

test("reads which disks are in use without probing any disk", async () => {
  const boot = { mode: "live", medium: { device: "/dev/sdj1", mountPoint: "/run/medium" } } as const;
  const { inventory, host } = await readCapturedInventory("lsblk-json-b-O-one-array.txt", boot);
  const probes = (): number => host.calls.filter((call) => /\b(blkid|wipefs|mdadm|dd) /.test(call)).length;
  const before = probes();
  expect(before).toBeGreaterThan(0);
  expect(pickUsageFields(unwrap(await readDisksInUse(host, boot)))).toEqual(pickUsageFields(inventory));
  expect(probes()).toBe(before);
});

/**
 * Reads the inventory of a machine built from lsblk nodes, on which every probe finds nothing. Also asserts that the
 * probe-free usage query agrees with it.
 */
async function readFakeInventory(
  blockdevices: readonly object[],
  files: Record<string, string> = {},
  links: Record<string, string> = {},
  boot: BootFacts = { mode: "disk" },
) {
  const host = fakeHost({
    files,
    programs: { udevadm: "", lsblk: "", wipefs: "", blkid: "" } as never,
  });
  host.programs.set("udevadm", () => "");
  host.programs.set("lsblk", () => JSON.stringify({ blockdevices }));
  host.programs.set("wipefs", () => "");
  host.programs.set("blkid", () => ({ exitCode: 2 }));
  for (const [path, target] of Object.entries(links)) host.put(path, "", { kind: "symlink", target });
  const use = unwrap(await readDisksInUse(host, boot));
  expect(host.calls[0]).toContain("udevadm settle");
  const inventory = unwrap(await readDiskInventory(host, boot));
  expect(pickUsageFields(use)).toEqual(pickUsageFields(inventory));
  return inventory;
}

const blockNode = (path: string, more: object = {}): object => ({
  path,
  kname: path.replace("/dev/", ""),
  type: "disk",
  size: 1000,
  "log-sec": 512,
  mountpoints: [null],
  ...more,
});

describe("readInventory", () => {
  test("the drive below Ventoy's device-mapper device is the boot media", async () => {
    const medium = { device: "/dev/dm-0", mountPoint: "/run/corium/medium" };
    const iso = blockNode("/dev/mapper/ventoy", { kname: "dm-0", type: "dm", mountpoints: [medium.mountPoint] });
    const drive = blockNode("/dev/sdb", { children: [blockNode("/dev/sdb1", { type: "part", children: [iso] })] });
    const holders = { "/sys/class/block/sdb1/holders/dm-0": "" };
    const { disks } = await readFakeInventory([blockNode("/dev/sda"), drive], holders, {}, { mode: "live", medium });
    expect(disks.map(({ isBootMedium }) => isBootMedium)).toEqual([false, true]);
  });

  test("a mount on LVM on an array on a partition makes the disk busy", async () => {
    const { disks } = await readFakeInventory([
      blockNode("/dev/sda", {
        children: [
          blockNode("/dev/sda1", {
            type: "part",
            partn: 1,
            children: [
              blockNode("/dev/md0", {
                type: "raid1",
                children: [
                  { ...blockNode("/dev/mapper/vg0-root"), kname: "dm-0", type: "lvm", mountpoints: ["/mnt/x"] },
                ],
              }),
            ],
          }),
        ],
      }),
    ]);
    expect(disks[0]?.users).toEqual([
      { kind: "md", name: "md0", isBusy: true },
      { kind: "dm", name: "dm-0", isBusy: true },
      { kind: "mount", name: "/mnt/x", isBusy: true },
    ]);
  });

  test("two paths below a multipath mapping are one disk", async () => {
    const mapping = { ...blockNode("/dev/mapper/mpatha"), kname: "dm-0", type: "mpath" };
    const path = (name: string): object => blockNode(name, { wwn: "0x5000c5", children: [mapping] });
    const { disks } = await readFakeInventory([path("/dev/sda"), path("/dev/sdb")], {
      "/sys/class/block/sda/holders/dm-0": "",
      "/sys/class/block/sdb/holders/dm-0": "",
      "/sys/class/block/dm-0/dm/uuid": "mpath-35000c5",
      "/sys/class/block/dm-0/dm/name": "mpatha",
    });
    expect(disks).toMatchObject([{ path: "/dev/mapper/mpatha", identity: { wwn: "0x5000c5" }, users: [] }]);
  });

  test("ignores pod volumes attached by iSCSI, nbd, rbd, DRBD or ublk, but lists a disk on an iSCSI adapter", async () => {
    const overTcp = { tran: "iscsi", subsystems: "block:scsi:platform" };
    const mapping = { ...blockNode("/dev/mapper/mpatha"), kname: "dm-0", type: "mpath" };
    const { disks } = await readFakeInventory([
      blockNode("/dev/nbd0"),
      blockNode("/dev/rbd12"),
      blockNode("/dev/drbd1000"),
      blockNode("/dev/ublkb0"),
      blockNode("/dev/sda", overTcp),
      blockNode("/dev/sdb", { ...overTcp, children: [mapping] }),
      blockNode("/dev/sdc", { tran: "iscsi", subsystems: "block:scsi:pci" }),
    ]);
    expect(disks.map(({ path }) => path)).toEqual(["/dev/sdc"]);
  });

  test("ignores NVMe volumes attached over TCP or RDMA", async () => {
    const { disks } = await readFakeInventory(
      [0, 1, 2, 3].map((number) => blockNode(`/dev/nvme${number}n1`, { tran: "nvme" })),
      {
        "/sys/class/block/nvme0n1/device/transport": "pcie\n",
        "/sys/class/block/nvme1n1/device/nvme1/transport": "pcie\n",
        "/sys/class/block/nvme2n1/device/transport": "rdma\n",
        "/sys/class/block/nvme3n1/device/nvme7/transport": "tcp\n",
      },
    );
    expect(disks.map(({ path }) => path)).toEqual(["/dev/nvme0n1", "/dev/nvme1n1"]);
  });

  test("marks a disk as busy when a program has it open, unless that program is udev", async () => {
    const { disks } = await readFakeInventory(
      [blockNode("/dev/sda"), blockNode("/dev/sdb")],
      { "/proc/12/comm": "qemu-system-x86\n", "/proc/13/comm": "(udev-worker)\n" },
      { "/proc/12/fd/5": "/dev/sda", "/proc/13/fd/5": "/dev/sdb" },
    );
    expect(disks.map((disk) => disk.users)).toEqual([
      [{ kind: "open", name: "qemu-system-x86 (pid 12)", isBusy: true }],
      [],
    ]);
  });

  test("detects swap and the system disk", async () => {
    const { disks } = await readFakeInventory([
      blockNode("/dev/sda", { mountpoints: ["[SWAP]"] }),
      blockNode("/dev/sdb", { children: [blockNode("/dev/sdb8", { type: "part", partn: 8, mountpoints: ["/var"] })] }),
    ]);
    expect(disks).toMatchObject([
      { users: [{ kind: "swap", name: "/dev/sda", isBusy: true }], isSystemDisk: false },
      { isSystemDisk: true },
    ]);
  });

  test("omits devices that are not disks: rom, loop, empty card readers, eMMC boot areas and zram", async () => {
    const { disks } = await readFakeInventory([
      blockNode("/dev/sr0", { type: "rom" }),
      blockNode("/dev/loop0", { type: "loop" }),
      blockNode("/dev/sdc", { size: 0 }),
      blockNode("/dev/mmcblk0boot0"),
      blockNode("/dev/zram0"),
      blockNode("/dev/mmcblk0", { children: [blockNode("/dev/mmcblk0p1", { type: "part" })] }),
    ]);
    expect(disks.map((disk) => disk.path)).toEqual(["/dev/mmcblk0"]);
    expect(disks[0]?.partitions).toEqual([{ path: "/dev/mmcblk0p1", number: 1, sizeBytes: 1000 }]);
  });

  test("a probe that crashes leaves the disk unknown, not blank", async () => {
    const host = fakeHost({
      programs: {
        udevadm: () => "",
        lsblk: () => JSON.stringify({ blockdevices: [blockNode("/dev/sda")] }),
        wipefs: () => ({ exitCode: null, signal: "SIGSEGV" }),
        blkid: () => ({ exitCode: 2 }),
      },
    });
    const inventory = unwrap(await readDiskInventory(host, { mode: "disk" }));
    expect(inventory.unknown).toEqual(["/dev/sda: wipefs failed: killed by SIGSEGV"]);
  });

  test("reports an array with an unreadable filesystem as unknown, not empty", async () => {
    const host = fakeHost({
      programs: {
        udevadm: () => "",
        lsblk: () => JSON.stringify({ blockdevices: [blockNode("/dev/sda")] }),
        wipefs: () => '{"signatures": [{"type": "linux_raid_member", "offset": "0x1000"}]}',
        blkid: ({ argv }) =>
          argv.includes("-O") ? { exitCode: 2, stderr: readErrorTrace } : "TYPE=linux_raid_member\n",
        mdadm: ({ argv }) =>
          sample(argv.includes("--export") ? "mdadm-examine-export-md12a.txt" : "mdadm-examine-md12b.txt"),
      },
    });
    const inventory = unwrap(await readDiskInventory(host, { mode: "disk" }));
    expect(inventory.unknown).toEqual([
      "/dev/sda: in the RAID array on this device, the scan for existing data did not complete: Input/output error",
    ]);
  });

  const trace = (...lines: readonly string[]): string =>
    lines.map((line) => `491: libblkid: LOWPROBE: ${line}\n`).join("");
  const emptyTrace = trace("<-- leaving probing loop (failed=1) [SUBLKS idx=65]");
  const readErrorTrace = trace(
    "\tread: off=1000274944 len=512",
    "\tread failed: Input/output error",
    "<-- leaving probing loop (failed=-5) [SUBLKS idx=1]",
  );
  const ddError =
    "dd: error reading '/dev/sda': Input/output error\n0+0 records in\n0+0 records out\n0 bytes copied, 1 s, 0 kB/s\n";
  test.each([
    ["nothing fails", {}, []],
    [
      "wipefs stops early and exits with 0",
      { wipefs: readErrorTrace },
      ["the scan for existing data did not complete: Input/output error"],
    ],
    [
      "blkid exits as if the disk were blank",
      { blkid: readErrorTrace },
      ["the scan for existing data did not complete: Input/output error"],
    ],
    ["its first MiB", { first: ddError }, ["failed to read the first MiB of the device: Input/output error"]],
    ["its last MiB", { last: ddError }, ["failed to read the last MiB of the device: Input/output error"]],
  ] as const)("reports a disk as unknown only if a read fails: %s", async (_, fails, expectedProblems) => {
    const {
      wipefs = emptyTrace,
      blkid = emptyTrace,
      first,
      last,
    }: Partial<Record<"wipefs" | "blkid" | "first" | "last", string>> = fails;
    const read = (stderr: string | undefined) => (stderr === undefined ? "" : { exitCode: 1, stderr });
    const host = fakeHost({
      programs: {
        udevadm: () => "",
        lsblk: () => JSON.stringify({ blockdevices: [blockNode("/dev/sda", { size: 2 ** 30 })] }),
        wipefs: () => ({ stdout: '{"signatures": []}', stderr: wipefs }),
        blkid: () => ({ exitCode: 2, stderr: blkid }),
        dd: ({ argv }) => read(argv.includes("skip=0") ? first : last),
      },
    });
    const inventory = unwrap(await readDiskInventory(host, { mode: "disk" }));
    expect(inventory.unknown).toEqual(expectedProblems.map((line) => `/dev/sda: ${line}`));
  });
});

test("derives the bus from the transport, or from the subsystems if lsblk reports no transport", () => {
  const [node] = unwrap(parseLsblk(JSON.stringify({ blockdevices: [blockNode("/dev/sda", { tran: "sata" })] })));
  if (node === undefined) throw new Error("no node");
  expect(getDiskBus(node)).toBe("sata");
  const { transport: _, ...silent } = node;
  expect(getDiskBus({ ...silent, subsystems: ["block", "scsi", "usb", "pci"] })).toBe("usb");
  expect(getDiskBus({ ...silent, subsystems: ["block"] })).toBe("other");
});

test("treats a dropped member of the system mirror as a system disk, although nothing is mounted from it", () => {
  const tree = ["vda", "vdb", "vdc"].map((name) => ({
    name,
    path: `/dev/${name}`,
    type: "disk",
    size: 1000,
    children: [
      {
        name: `${name}8`,
        path: `/dev/${name}8`,
        type: "part",
        size: 900,
        partn: 8,
        ...(name === "vda"
          ? { children: [{ name: "md127", path: "/dev/md127", type: "raid1", size: 900, mountpoints: ["/var"] }] }
          : {}),
      },
    ],
  }));
  const member = (path: string, uuid: string): ArrayMemberInfo => ({ path, uuid });
  const { disks } = buildDiskInventory({
    tree: unwrap(parseLsblk(JSON.stringify({ blockdevices: tree }))),
    signatures: new Map(),
    entries: new Map(),
    udev: new Map(),
    holders: new Map(),
    mappings: new Map(),
    openers: new Map(),
    arrays: [member("/dev/vda8", "1:1:1:1"), member("/dev/vdb8", "1:1:1:1"), member("/dev/vdc8", "2:2:2:2")],
    mediumPaths: [],
    unknown: [],
    diskTypes: ["disk"],
  });
  expect(disks.map(({ path, isSystemDisk }) => [path, isSystemDisk])).toEqual([
    ["/dev/vda", true],
    ["/dev/vdb", true],
    ["/dev/vdc", false],
  ]);
});

test("finds the system disk and its mapping below an encrypted array", async () => {
  const mapping = { kname: "dm-1", type: "crypt", mountpoints: ["/var/lib/corium"] };
  const array = blockNode("/dev/md127", { type: "raid1", children: [blockNode("/dev/mapper/corium-state", mapping)] });
  const disk = blockNode("/dev/vda", { children: [blockNode("/dev/vda7", { type: "part", children: [array] })] });
  const host = fakeHost({
    files: {
      "/sys/class/block/vda7/holders/md127": "",
      "/sys/class/block/md127/holders/dm-1": "",
      "/sys/class/block/dm-1/dm/name": "corium-state\n",
    },
    programs: { udevadm: () => "", lsblk: () => JSON.stringify({ blockdevices: [disk] }) },
  });
  const [found] = unwrap(await readDisksInUse(host, { mode: "disk" })).disks;
  expect(found).toMatchObject({ isSystemDisk: true });
  expect(found?.users).toContainEqual({ kind: "dm", name: "corium-state", isBusy: true });
});
