/** Checks on the recorded machines that Corium avoids failures known from other installers. */
import { describe, expect, test } from "bun:test";
import { parseFindmnt } from "../../disks/mounts.ts";
import { checkDiskUsability, resolveDiskRef } from "../../disks/select.ts";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { StepContext } from "../../lib/core/step.ts";
import { lintAgainstInstalledSystem } from "../../provision/storage/installed-lint.ts";
import { getDiskInstallState } from "../../provision/install/ownership.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import { planDataDiskOn, planInstallOn } from "./plan-report.ts";
import {
  createSequentialUuidGenerator,
  getRecordedInventory,
  makeRaid1Spec,
  getMachineRecording,
  makeStorageDocument,
} from "./machines.ts";
import { createReplayHost } from "./recorded.ts";

const diskAt = (name: string, path: string): Disk => {
  const disk = getRecordedInventory(name).disks.find((each) => each.path === path);
  if (disk === undefined) throw new Error(`${name} has no ${path}`);
  return disk;
};
const codes = (plan: { readonly findings: readonly { readonly code: string }[] }): readonly string[] =>
  plan.findings.map(({ code }) => code);

describe("selecting the intended disk", () => {
  test("warns with both disks if the system runs from another disk than the document selects", () => {
    const name = "imaged-on-the-wrong-disk";
    const lint = (disk: Parameters<typeof resolveDiskRef>[0]) =>
      lintAgainstInstalledSystem({ install: { disk, wipe: false }, raid: [] }, getRecordedInventory(name)).map(
        ({ code, message }) => `${code}: ${message}`,
      );
    expect(lint({ minSize: "20GB" })).toEqual([
      "installed-elsewhere: install.disk is {minSize: 20GB}, but this node runs from /dev/sda (QEMU HARDDISK, serial SMALL, 15.8 GiB)",
    ]);
    expect(lint({ maxSize: "20GB" })).toEqual([]);
    expect(lint("/dev/disk/by-id/ata-QEMU_HARDDISK_SMALL")).toEqual([]);
    // A kernel name is not checked, because it may change after a reboot.
    expect(lint("/dev/sdb")).toEqual([]);
    expect(codes(planDataDiskOn(getRecordedInventory(name), "/dev/sda", true))).toContain("disk-not-found");
  });

  test("warns that nothing is mirrored if install.mirror is added after a single-disk installation", () => {
    const singleDisk = getRecordedInventory("imaged-on-the-wrong-disk");
    const lint = (inventory: typeof singleDisk) =>
      lintAgainstInstalledSystem(
        { install: { disk: { maxSize: "20GB" }, mirror: { serial: "LARGE" }, wipe: false }, raid: [] },
        inventory,
      ).map(({ severity, path, message }) => `${severity} ${path}: ${message}`);
    expect(lint(singleDisk)).toEqual([
      "warning install.mirror: install.mirror is {serial: LARGE}, but this node is installed only on /dev/sda (QEMU HARDDISK, serial SMALL, 15.8 GiB)",
    ]);
    // The system still counts as mirrored while its other disk is absent.
    const member = { type: "linux_raid_member", device: "/dev/sda5", where: "partition 5" };
    const disks = singleDisk.disks.map((disk) => (disk.isSystemDisk ? { ...disk, signatures: [member] } : disk));
    expect(lint({ ...singleDisk, disks })).toEqual([]);
  });

  test("refuses the system arrays' names on a mirrored node, even without install.mirror", () => {
    const singleDisk = getRecordedInventory("imaged-on-the-wrong-disk");
    const member = { type: "linux_raid_member", device: "/dev/sda5", where: "partition 5" };
    const disks = singleDisk.disks.map((disk) => (disk.isSystemDisk ? { ...disk, signatures: [member] } : disk));
    const raid = ["data", "system", "corium-data"].map((name) => makeRaid1Spec({ name }));
    const lint = (inventory: typeof singleDisk) =>
      lintAgainstInstalledSystem({ raid }, inventory).map(({ severity, code, path }) => `${severity} ${code} ${path}`);
    expect(lint({ ...singleDisk, disks })).toEqual([
      "error system-array raid[1].name",
      "error system-array raid[2].name",
    ]);
    expect(lint(singleDisk)).toEqual([]);
  });

  test("records no kernel names, because they may change at every boot", () => {
    for (const name of ["blank-pair", "serial-known-to-udev-only", "two-namespaces-of-one-nvme"]) {
      const inventory = getRecordedInventory(name);
      const devices = inventory.disks.filter((disk) => !disk.isSystemDisk).map((disk) => disk.path);
      const document = makeStorageDocument({ raid: [makeRaid1Spec({ devices: devices.slice(0, 2) })] });
      const plan = planStorage({ document, inventory, owned: [], intents: [], uuid: createSequentialUuidGenerator() });
      expect([name, plan.owned.length]).toEqual([name, 1]);
      for (const path of inventory.disks.map((disk) => disk.path)) {
        expect(JSON.stringify(plan.owned)).not.toContain(`"${path}"`);
        for (const step of plan.steps) expect(JSON.stringify(step.destroys ?? [])).not.toContain(`"${path}"`);
      }
    }
  });

  test("selects the small disk on any bus in a mixed fleet, and refuses the one with data", () => {
    const small = { maxSize: "10GiB" };
    expect(resolveDiskRef(small, getRecordedInventory("small-sata-large-nvme"))).toMatchObject({
      value: { path: "/dev/sda" },
    });
    expect(resolveDiskRef(small, getRecordedInventory("large-sata-small-nvme"))).toMatchObject({
      value: { path: "/dev/nvme0n1" },
    });
    for (const name of ["small-sata-large-nvme", "large-sata-small-nvme"]) {
      expect(planInstallOn(getRecordedInventory(name), small, false).steps.length).toBeGreaterThan(0);
      // The largest disk is the one that holds data.
      expect(codes(planInstallOn(getRecordedInventory(name), { minSize: "20GiB" }, false))).toEqual(["holds-data"]);
    }
  });

  test("treats a hand-made layout as data, and does not use another disk instead", () => {
    const inventory = getRecordedInventory("prepared-layout");
    expect(planInstallOn(inventory, { serial: "SECOND" }, false)).toMatchObject({
      steps: [],
      findings: [{ code: "holds-data", path: "install.disk" }],
    });
    const { steps } = planInstallOn(inventory, { serial: "SECOND" }, true);
    expect(steps.flatMap((step) => step.destroys ?? []).map(({ serial }) => serial)).toEqual(["SECOND", "SECOND"]);
  });

  test("matches a serial that only udev shows, or that is padded with NULs or spaces", () => {
    expect(resolveDiskRef({ serial: "20070A800001" }, getRecordedInventory("serial-known-to-udev-only"))).toMatchObject(
      {
        value: { path: "/dev/nvme0n1" },
      },
    );
    expect(resolveDiskRef({ serial: "ABC" }, getRecordedInventory("padded-identity"))).toMatchObject({
      value: { path: "/dev/nvme0n1" },
    });
    expect(resolveDiskRef({ serial: "00A1B2C3" }, getRecordedInventory("padded-identity"))).toMatchObject({
      value: { path: "/dev/sda" },
    });
  });

  test("refuses a disk without any identity during planning", () => {
    const inventory = getRecordedInventory("no-links-by-id");
    for (const plan of [planDataDiskOn, planInstallOn]) expect(plan(inventory, "/dev/vdc", true).steps).toEqual([]);
    expect(checkDiskUsability(diskAt("no-links-by-id", "/dev/vdc"), inventory)).toEqual({
      usable: false,
      reason: "cannot be identified: it has no wwn, serial or by-path link",
    });
    expect(planDataDiskOn(inventory, "/dev/vda", false).steps.length).toBeGreaterThan(0);
  });

  test("treats two paths to one LUN without multipath as one disk, and uses neither", () => {
    const inventory = getRecordedInventory("two-paths-not-bundled");
    for (const ref of ["/dev/sda", "/dev/sdb", { wwn: "0x60014055a1b2c3d4" }, { type: "hdd" as const }])
      expect(resolveDiskRef(ref, inventory).ok).toBe(false);
    const document = makeStorageDocument({ raid: [makeRaid1Spec({ devices: ["/dev/sda", "/dev/sdb"], wipe: true })] });
    const plan = planStorage({ document, inventory, owned: [], intents: [], uuid: createSequentialUuidGenerator() });
    expect(plan.steps).toEqual([]);
    expect(getRecordedInventory("multipath").disks.map((disk) => disk.path)).toEqual([
      "/dev/mapper/mpatha",
      "/dev/sdc",
    ]);
  });

  test("distinguishes two NVMe namespaces with the same serial by their WWN", () => {
    const inventory = getRecordedInventory("two-namespaces-of-one-nvme");
    expect(resolveDiskRef({ serial: "S64GNE0R500001" }, inventory).ok).toBe(false);
    const wwn = "eui.36344730525000010025384500000002";
    expect(resolveDiskRef({ wwn }, inventory)).toMatchObject({ value: { path: "/dev/nvme0n2" } });
  });
});

describe("detecting a disk's contents", () => {
  test("recognises an installed Corium even if udev has not read its partitions yet", () => {
    const recorded = getMachineRecording("another-installation");
    expect(JSON.stringify(recorded.lsblk)).not.toContain("partlabel");
    expect(getDiskInstallState(diskAt("another-installation", "/dev/sda"))).toBe("installed");
    expect(codes(planInstallOn(getRecordedInventory("another-installation"), "/dev/sda", true))).toEqual(["installed"]);
    expect(getDiskInstallState(diskAt("half-made-installation", "/dev/sda"))).toBe("half-made");
  });

  test("refuses to wipe another node's installed Corium as a data disk", () => {
    expect(codes(planDataDiskOn(getRecordedInventory("another-installation"), "/dev/sda", true))).toContain("own-data");
  });

  test("reports an unreadable disk as unusable instead of blank", () => {
    const inventory = getRecordedInventory("disk-that-can-not-be-read");
    for (const disk of inventory.disks) {
      const verdict = checkDiskUsability(disk, inventory);
      expect(verdict.usable).toBe(false);
      expect(verdict.reason).toStartWith(`cannot be inspected: ${disk.path}`);
    }
  });

  test("wipes partitions by their kernel names, such as mmcblk0p1 and sda1", async () => {
    for (const [name, path, parts] of [
      ["emmc-with-boot-areas", "/dev/mmcblk0", ["/dev/mmcblk0p2", "/dev/mmcblk0p1"]],
      ["small-sata-large-nvme", "/dev/nvme0n1", ["/dev/nvme0n1p1"]],
      ["windows", "/dev/sda", ["/dev/sda2", "/dev/sda1"]],
    ] as const) {
      const host = createReplayHost(getMachineRecording(name));
      const device = { path, identity: diskAt(name, path).identity };
      const step = { kind: "disk:wipe", id: "x", title: "x", device, destroys: [] } as const;
      const context: StepContext = { host, secrets: new Map(), report: () => {} };
      expect(await diskStepExecutors["disk:wipe"].run(step, context)).toMatchObject({ ok: true });
      const wiped = host.calls.filter((call) => call.startsWith("exec wipefs --lock"));
      expect(wiped.map((call) => call.split(" ").at(-1) ?? "")).toEqual([...parts, path]);
    }
  });

  test("parses mounts from JSON, with spaces in names, very long devices and an overlay root", () => {
    const long = `/dev/mapper/${"vg--with--a--very--long--name-".repeat(8)}lv`;
    const filesystems = [
      { target: "/", source: "overlay", fstype: "overlay", size: 1, avail: 1, options: "rw" },
      { target: "/srv/my films", source: long, fstype: "ext4", size: "2000", avail: 1000, options: "rw,relatime" },
    ];
    expect(parseFindmnt(JSON.stringify({ filesystems }))).toMatchObject([
      { point: "/", source: "overlay" },
      { point: "/srv/my films", source: long, sizeBytes: 2000, availableBytes: 1000 },
    ]);
    expect(parseFindmnt("Filesystem 1K-blocks Used\n/dev/sda1 1 2\n")).toEqual([]);
  });
});
