import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { StepIntent } from "../../state/model.ts";
import type { Disk, DiskInventory, MdArray, OwnedStorage } from "../../lib/core/disk.ts";
import {
  createSequentialUuidGenerator,
  getRecordedInventory,
  makeRaid1Spec,
  makeDiskSpec,
  makeStorageDocument,
} from "../../test/machines/machines.ts";
import type { StoragePlan } from "./plan.ts";
import { planStorage } from "./plan.ts";
import type { StoragePlanInput, StorageStep } from "./entry-plan.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const plan = (inventory: DiskInventory, more: Partial<StoragePlanInput> = {}): StoragePlan =>
  planStorage({
    document: makeStorageDocument({ raid: [makeRaid1Spec()] }),
    inventory,
    owned: [],
    intents: [],
    uuid: createSequentialUuidGenerator(),
    ...more,
  });

const ids = (result: StoragePlan): string[] => result.steps.map((step) => step.id);
const errors = (result: StoragePlan): string[] =>
  result.findings
    .filter((each) => each.severity === "error")
    .map((each) => `${each.code} ${each.path}: ${each.message}`);
const wiping = makeStorageDocument({ raid: [makeRaid1Spec({ wipe: true })] });

const disksOf = (inventory: DiskInventory): readonly Disk[] =>
  inventory.disks.filter((disk) => disk.identity.serial === "A" || disk.identity.serial === "B");

const intent = (step: StorageStep, isOpen: boolean): StepIntent => ({
  stepId: step.id,
  step,
  disks: step.destroys ?? [],
  openedAtMs: 1,
  ...(isOpen ? {} : { closedAtMs: 2 }),
});

describe("planStorage", () => {
  test("plans a mirror on two blank disks and makes k0s wait for its mount", () => {
    const result = plan(getRecordedInventory("blank-pair"));
    expect(errors(result)).toEqual([]);
    expect(ids(result)).toEqual(["raid:data:create", "raid:data:config", "raid:data:filesystem", "mount:data"]);
    const uuid = "00000000:00004000:80000000:00000001";
    expect(result.steps[0]).toMatchObject({ uuid, level: 1, destroys: [{ serial: "A" }, { serial: "B" }] });
    expect(result.steps[2]).toMatchObject({
      device: { path: `/dev/disk/by-id/md-uuid-${uuid}` },
      label: "corium-data",
    });
    const mount = result.steps[3];
    expect(mount).toMatchObject({ unit: "var-lib-k0s.mount", isPointImmutable: false });
    expect(mount?.kind === "disk:mount" && mount.files.map((file) => file.path)).toEqual([
      "/etc/systemd/system/var-lib-k0s.mount",
      "/etc/systemd/system/k0scontroller.service.d/50-corium-var-lib-k0s.conf",
    ]);
    expect(result.owned).toMatchObject([
      { kind: "raid", name: "data", uuid, disks: [{ serial: "A" }, { serial: "B" }] },
    ]);
  });

  test("does not make k0s wait for an unrelated disk, and makes its empty mount point immutable", () => {
    const result = plan(getRecordedInventory("blank-pair"), {
      document: makeStorageDocument({ disks: [makeDiskSpec()] }),
    });
    expect(ids(result)).toEqual(["disk:plain:filesystem", "mount:plain"]);
    expect(result.steps[1]).toMatchObject({ isPointImmutable: true, files: [{}] });
  });

  test("mounts outer paths before inner ones, whatever the document's order", () => {
    const disks = [
      makeDiskSpec({ name: "in", mountPoint: "/srv/a/b" }),
      makeDiskSpec({ name: "out", device: { serial: "B" }, mountPoint: "/srv/a" }),
    ];
    const result = plan(getRecordedInventory("blank-pair"), { document: makeStorageDocument({ disks }) });
    expect(ids(result).slice(-2)).toEqual(["mount:out", "mount:in"]);
  });

  test("gives distinct step ids to a disk and an array with the same name", () => {
    const document = makeStorageDocument({
      disks: [makeDiskSpec({ name: "data", device: { serial: "C" } })],
      raid: [makeRaid1Spec()],
    });
    const pair = getRecordedInventory("blank-pair");
    const [, a] = pair.disks;
    const third = { ...a, path: "/dev/vdd", identity: { ...a?.identity, serial: "C" } } as Disk;
    const result = plan({ ...pair, disks: [...pair.disks, third] }, { document });
    expect(new Set(ids(result)).size).toBe(ids(result).length);
  });

  test("refuses a member with an old ext4, naming the disk, the signature and its offset", () => {
    const refused = plan(getRecordedInventory("old-ext4-on-a-member"));
    expect(errors(refused)).toEqual([
      'holds-data raid[0].devices[1]: disk /dev/vdc (no model, serial B, 512 MiB) contains data: ext4 "photos" on the whole disk at 0x438',
    ]);
    expect(refused.steps).toEqual([]);
    const consented = plan(getRecordedInventory("old-ext4-on-a-member"), { document: wiping });
    expect(ids(consented).slice(0, 2)).toEqual(["raid:data:wipe:1", "raid:data:create"]);
  });

  test("refuses a member of a foreign array without wipe, wipes it with wipe, and never adopts it", () => {
    expect(errors(plan(getRecordedInventory("foreign-array-member")))).toEqual([
      'holds-data raid[0].devices[0]: disk /dev/vdb (no model, serial A, 512 MiB) contains data: linux_raid_member "otherbox:foreign12" on the whole disk at 0x1000; it is a member of array foreign12, whose other members were not found',
    ]);
    expect(ids(plan(getRecordedInventory("foreign-array-member"), { document: wiping }))[0]).toBe("raid:data:wipe:0");
  });

  test("names the other member when it refuses a member of an unassembled array", () => {
    const alone = getRecordedInventory("foreign-array-member");
    const [array] = alone.arrays;
    const [, first, second] = alone.disks;
    const pair = { ...array, memberPaths: [first?.path ?? "", second?.path ?? ""] } as MdArray;
    expect(errors(plan({ ...alone, arrays: [pair] }))[0]).toEndWith(
      "; it is a member of array foreign12, together with /dev/vdc (no model, serial B, 512 MiB)",
    );
  });

  test("stops an idle array only if every member may be wiped, and otherwise names the other members", () => {
    expect(ids(plan(getRecordedInventory("foreign-array-running"), { document: wiping }))).toEqual([
      "raid:data:wipe:0",
      "raid:data:wipe:1",
      "raid:data:create",
      "raid:data:config",
      "raid:data:filesystem",
      "mount:data",
    ]);
    const oneDiskOnly = makeStorageDocument({ disks: [makeDiskSpec({ wipe: true })] });
    expect(errors(plan(getRecordedInventory("foreign-array-running"), { document: oneDiskOnly }))).toEqual([
      "held disks[0].device: disk /dev/vdb (no model, serial A, 512 MiB) is held by array foreign12 (md127), which also uses /dev/vdc (no model, serial B, 512 MiB)",
    ]);
  });

  test("refuses to touch a volume group that includes a disk without consent", () => {
    const oneDiskOnly = makeStorageDocument({ disks: [makeDiskSpec({ wipe: true })] });
    expect(errors(plan(getRecordedInventory("lvm"), { document: oneDiskOnly }))[0]).toContain(
      "held by mapping vg0-root, which also uses /dev/vdc",
    );
    expect(errors(plan(getRecordedInventory("lvm"), { document: wiping }))).toEqual([]);
  });

  test("refuses a mounted disk even with wipe", () => {
    expect(errors(plan(getRecordedInventory("mounted-disk"), { document: wiping }))).toEqual([
      "in-use raid[0].devices[0]: disk /dev/vdb (no model, serial A, 512 MiB) is in use by a mount at /mnt/rescue",
    ]);
  });

  test("treats a disk with only a backup GPT as holding data", () => {
    expect(errors(plan(getRecordedInventory("backup-gpt-only")))).toEqual([
      "holds-data raid[0].devices[0]: disk /dev/vdb (no model, serial A, 512 MiB) contains data: gpt on the whole disk at 0x1ffffe00",
    ]);
  });

  test("refuses one disk under two names", () => {
    const document = makeStorageDocument({
      raid: [makeRaid1Spec({ devices: ["/dev/vdb", "/dev/disk/by-id/virtio-A"] })],
    });
    expect(errors(plan(getRecordedInventory("blank-pair"), { document }))[0]).toContain(
      "claimed-twice raid[0].devices[1]",
    );
    const two = makeStorageDocument({
      disks: [makeDiskSpec(), makeDiskSpec({ name: "b", device: "/dev/vdb", mountPoint: "/srv/b" })],
    });
    expect(errors(plan(getRecordedInventory("blank-pair"), { document: two }))[0]).toContain(
      "claimed-twice disks[1].device",
    );
  });

  test("refuses mixed sector sizes, and warns how much space unequal sizes waste", () => {
    const result = plan(getRecordedInventory("mixed-sectors"));
    expect(errors(result)[0]).toContain("mixed-sectors raid[0].devices");
    expect(result.findings.find((each) => each.code === "unequal-sizes")?.message).toContain(
      "536870912 bytes of capacity will be unused",
    );
  });

  test("warns about a kernel name and suggests the stable name", () => {
    const document = makeStorageDocument({ disks: [makeDiskSpec({ device: "/dev/vdb" })] });
    const [warning] = plan(getRecordedInventory("blank-pair"), { document }).findings;
    expect(warning).toMatchObject({ severity: "warning", code: "kernel-name", hint: "use /dev/disk/by-id/virtio-A" });
  });

  test("refuses a disk that could not be read", () => {
    const inventory = { ...getRecordedInventory("blank-pair"), unknown: ["/dev/vdb: blkid was killed by SIGSEGV"] };
    expect(errors(plan(inventory))[0]).toStartWith("unreadable raid[0].devices[0]");
  });
});

describe("storage that the node owns", () => {
  const record: OwnedStorage = {
    kind: "raid",
    name: "data",
    uuid: "11111111:22222222:33333333:44444444",
    filesystemUuid: "0e9554b0-c265-4354-9dd2-04caa654d74e",
    disks: disksOf(getRecordedInventory("our-array")).map((disk) => disk.identity),
  };
  const adoptedIds = ["raid:data:assemble", "raid:data:config", "mount:data"];

  test("adopts a recorded array even with wipe", () => {
    for (const document of [makeStorageDocument({ raid: [makeRaid1Spec()] }), wiping]) {
      const result = plan(getRecordedInventory("our-array"), { document, owned: [record] });
      expect(errors(result)).toEqual([]);
      expect(ids(result)).toEqual(adoptedIds);
      expect(result.steps.flatMap((step) => step.destroys ?? [])).toEqual([]);
      expect(result.owned).toEqual([record]);
    }
  });

  test("only warns about an unreadable sector on a disk that is kept as it is", () => {
    const unknown = ["/dev/vdb: failed to read the last MiB of the device: Input/output error"];
    const result = plan({ ...getRecordedInventory("our-array"), unknown }, { document: wiping, owned: [record] });
    expect(ids(result)).toEqual(adoptedIds);
    expect(result.findings).toMatchObject([{ severity: "warning", code: "unreadable" }]);
  });

  test("adopts an unrecorded array only if its name, level, members and label all match", () => {
    const inventory = getRecordedInventory("our-array");
    const result = plan(inventory, { document: wiping });
    expect(ids(result)).toEqual(adoptedIds);
    expect(result.findings).toMatchObject([{ severity: "warning", code: "adopted" }]);
    const [array] = inventory.arrays;
    if (array === undefined) throw new Error("fixture without an array");
    for (const other of [
      { name: "other" },
      { level: "raid0" },
      { label: "corium-other" },
      { expectedMembers: 3 },
      { memberPaths: ["/dev/vdb"] },
    ]) {
      const nearMatch = plan({ ...inventory, arrays: [{ ...array, ...other }] });
      expect(errors(nearMatch)[0]).toStartWith("holds-data");
    }
  });

  test("refuses its own array if a blank disk replaces a member, and names the missing member", () => {
    const byRecord = makeStorageDocument({
      raid: [makeRaid1Spec({ devices: [{ serial: "A" }, { serial: "NEW" }], wipe: true })],
    });
    const result = plan(getRecordedInventory("our-array-member-missing"), { document: byRecord, owned: [record] });
    expect(errors(result)[0]).toContain("own-incomplete raid[0].devices: array data");
    expect(errors(result)[0]).toContain("is missing member B, 536870912 bytes");
    const declared = plan(getRecordedInventory("our-array-member-missing"), { owned: [record] });
    expect(errors(declared)[0]).toContain("disk-not-found raid[0].devices[1]: no disk matches {serial: B}");
    expect(errors(declared)[1]).toContain("is missing a member (no model, serial B, 512 MiB)");
  });

  test("does not destroy its own data under another name with wipe: true alone", () => {
    const document = makeStorageDocument({ disks: [makeDiskSpec({ wipe: true })] });
    const result = plan(getRecordedInventory("our-array"), { document, owned: [record] });
    expect(errors(result)[0]).toStartWith("own-data disks[0].device");
    const allowed = plan(getRecordedInventory("our-array"), { document, owned: [record], ownLossSinceMs: 1 });
    expect(ids(allowed)).toEqual(["disk:plain:wipe", "disk:plain:filesystem", "mount:plain"]);
  });

  test("--wipe-own covers only older storage, and storage created after it is adopted after a power loss", () => {
    const recreated = plan(getRecordedInventory("our-array"), { document: wiping, owned: [record], ownLossSinceMs: 5 });
    expect(ids(recreated).slice(0, 3)).toEqual(["raid:data:wipe:0", "raid:data:wipe:1", "raid:data:create"]);
    expect(ids(plan(getRecordedInventory("our-array"), { owned: [record], ownLossSinceMs: 5 }))).not.toContain(
      "raid:data:create",
    );
    const withoutConsent = plan(getRecordedInventory("our-array"), { document: wiping, owned: [record] });
    expect(ids(withoutConsent)).not.toContain("raid:data:create");
    const [create] = plan(getRecordedInventory("blank-pair"), {
      document: wiping,
      uuid: () => record.uuid.replaceAll(":", ""),
    }).steps;
    if (create?.kind !== "raid:create") throw new Error("an array is created first");
    const closed: StepIntent = { ...intent({ ...create, uuid: record.uuid }, false), openedAtMs: 6, closedAtMs: 7 };
    const after = { document: wiping, owned: [], intents: [closed], ownLossSinceMs: 5 };
    expect(ids(plan(getRecordedInventory("our-array"), after))).not.toContain("raid:data:create");
    const older = { ...after, intents: [{ ...closed, openedAtMs: 4 }] };
    expect(ids(plan(getRecordedInventory("our-array"), older))).toContain("raid:data:create");
  });

  test("adopts a plain disk with the expected label and filesystem, but not the label on another filesystem", () => {
    const pair = getRecordedInventory("blank-pair");
    const withSignature = (type: string): DiskInventory => ({
      ...pair,
      disks: pair.disks.map((disk) =>
        disk.path === "/dev/vdb"
          ? {
              ...disk,
              signatures: [
                { type, device: "/dev/vdb", where: "the whole disk at 0x438", uuid: "u", label: "corium-plain" },
              ],
            }
          : disk,
      ),
    });
    const document = makeStorageDocument({ disks: [makeDiskSpec()] });
    expect(ids(plan(withSignature("ext4"), { document }))).toEqual(["mount:plain"]);
    expect(errors(plan(withSignature("xfs"), { document }))[0]).toStartWith("holds-data");
  });
});

test("refuses to mount by UUID if another disk holds a copy of the filesystem", () => {
  const blank = getRecordedInventory("blank-pair");
  const withFilesystem = (disk: Disk): Disk => ({
    ...disk,
    signatures: [{ type: "ext4", device: disk.path, where: "the whole disk", uuid: "f", label: "corium-plain" }],
  });
  const inventory = {
    ...blank,
    disks: blank.disks.map((disk) => (disksOf(blank).includes(disk) ? withFilesystem(disk) : disk)),
  };
  const first = makeDiskSpec({ wipe: true });
  const refused = plan(inventory, { document: makeStorageDocument({ disks: [first] }) });
  expect([errors(refused).map((each) => each.split(": ")[0]), ids(refused)]).toEqual([
    ["same-uuid disks[0].device"],
    [],
  ]);
  // The copy no longer counts if it is wiped for another entry.
  const second = makeDiskSpec({ name: "other", device: { serial: "B" }, mountPoint: "/srv/other", wipe: true });
  const both = plan(inventory, { document: makeStorageDocument({ disks: [first, second] }) });
  expect(errors(both)).toEqual([]);
  expect(ids(both)).toEqual(["disk:other:wipe", "disk:other:filesystem", "mount:other", "mount:plain"]);
});

describe("resuming after a power loss", () => {
  const fresh = plan(getRecordedInventory("blank-pair"));
  const [create, , filesystem] = fresh.steps as [StorageStep, StorageStep, StorageStep];
  const uuid = "00000000-0000-4000-8000-000000000001";
  const withSuperblocksOn = (paths: readonly string[], arrays = true): DiskInventory => {
    const pair = getRecordedInventory("blank-pair");
    const disks = pair.disks.map((disk) =>
      paths.includes(disk.path)
        ? { ...disk, signatures: [{ type: "linux_raid_member", device: disk.path, where: "the whole disk", uuid }] }
        : disk,
    );
    const array = { uuid: "00000000:00004000:80000000:00000001", name: "data", level: "raid1", memberPaths: paths };
    return { ...pair, disks, arrays: arrays ? [array] : [] };
  };
  const differentUuids = (): (() => string) => {
    let next = 100;
    return () => `00000000-0000-4000-8000-000000000${(next += 1)}`;
  };

  test("creates the same array again after an interrupted create, without new consent", () => {
    const result = plan(withSuperblocksOn(["/dev/vdb"]), { intents: [intent(create, true)], uuid: differentUuids() });
    expect(errors(result)).toEqual([]);
    expect(result.steps[0]).toEqual(create);
  });

  test("creates the same filesystem again after an interrupted mkfs", () => {
    const result = plan(withSuperblocksOn(["/dev/vdb", "/dev/vdc"]), {
      intents: [intent(create, false), intent(filesystem, true)],
      uuid: differentUuids(),
    });
    expect(ids(result)).toEqual(["raid:data:assemble", "raid:data:config", "raid:data:filesystem", "mount:data"]);
    expect(result.steps[2]).toEqual(filesystem);
  });

  test("adopts storage from closed intents if power was lost before ownership was recorded", () => {
    const result = plan(withSuperblocksOn(["/dev/vdb", "/dev/vdc"]), {
      intents: [intent(create, false), intent(filesystem, false)],
      uuid: differentUuids(),
    });
    expect(ids(result)).toEqual(["raid:data:assemble", "raid:data:config", "mount:data"]);
    expect(result.owned).toEqual(fresh.owned);
  });

  test("does not treat an open intent as consent for another disk or for data written since", () => {
    const swapped = getRecordedInventory("old-ext4-on-a-member");
    expect(errors(plan(swapped, { intents: [intent(create, true)] }))[0]).toStartWith("holds-data");
    const otherDisk: StepIntent = { ...intent(create, true), disks: [{ serial: "A", sizeBytes: 1 }] };
    expect(errors(plan(withSuperblocksOn(["/dev/vdb"]), { intents: [otherDisk] }))[0]).toStartWith("holds-data");
  });

  test("resumes an interrupted mkfs on a plain disk with the same UUID", () => {
    const document = makeStorageDocument({ disks: [makeDiskSpec()] });
    const first = plan(getRecordedInventory("blank-pair"), { document });
    const [mkfsStep] = first.steps as [StorageStep];
    const pair = getRecordedInventory("blank-pair");
    const disks = pair.disks.map((disk) =>
      disk.path === "/dev/vdb"
        ? { ...disk, signatures: [{ type: "ext4", device: "/dev/vdb", where: "the whole disk", uuid }] }
        : disk,
    );
    const again = plan({ ...pair, disks }, { document, intents: [intent(mkfsStep, true)], uuid: differentUuids() });
    expect(again.steps).toEqual(first.steps);
  });
});

describe("a disk without a filesystem", () => {
  const raw = makeStorageDocument({
    disks: [{ name: "raw", device: { serial: "A" }, filesystem: "none", wipe: true }],
  });
  const used: DiskInventory = {
    ...getRecordedInventory("blank-pair"),
    disks: getRecordedInventory("blank-pair").disks.map((disk) =>
      disk.identity.serial === "A"
        ? { ...disk, signatures: [{ type: "ceph_bluestore", device: disk.path, where: "the whole disk" }] }
        : disk,
    ),
  };

  test("keeps data written to it after it was claimed, unless --wipe-own is given", () => {
    // The disk is blank at first, so no wipe is ever journalled.
    const first = plan(getRecordedInventory("blank-pair"), { document: raw });
    expect(ids(first)).toEqual([]);
    const again = plan(used, { document: raw, owned: first.owned });
    expect([...ids(again), ...errors(again)]).toEqual([]);
    expect(again.owned).toEqual(first.owned);
    const withoutWipe = makeStorageDocument({ disks: raw.disks.map((disk) => ({ ...disk, wipe: false })) });
    expect(errors(plan(used, { document: withoutWipe, owned: first.owned }))).toEqual([]);
    expect(ids(plan(used, { document: raw, owned: first.owned, ownLossSinceMs: 1 }))).toEqual(["disk:raw:wipe"]);
    const [wipe] = plan(used, { document: raw, owned: first.owned, ownLossSinceMs: 1 }).steps;
    const blanked = wipe === undefined ? [] : [{ ...intent(wipe, false), openedAtMs: 5, closedAtMs: 6 }];
    for (const [ownLossSinceMs, again] of [
      [4, []],
      [6, ["disk:raw:wipe"]],
    ] as const) {
      expect(ids(plan(used, { document: raw, owned: [], intents: blanked, ownLossSinceMs }))).toEqual([...again]);
    }
  });

  test("plans the wipe again if power was lost before its intent was closed", () => {
    const [wipe] = plan(used, { document: raw }).steps as [StorageStep];
    expect(ids(plan(getRecordedInventory("blank-pair"), { document: raw, intents: [intent(wipe, true)] }))).toEqual([
      wipe.id,
    ]);
    expect(ids(plan(getRecordedInventory("blank-pair"), { document: raw, intents: [intent(wipe, false)] }))).toEqual(
      [],
    );
  });
});
