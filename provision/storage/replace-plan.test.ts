import { describe, expect, test } from "bun:test";
import type { RaidSpec } from "../../config/document.ts";
import type { Disk, DiskInventory, OwnedStorage, ReplacedDisk, Signature } from "../../lib/core/disk.ts";
import type { ArrayMember, RaidArrayStatus, MemberState } from "../../raid/report.ts";
import { createSequentialUuidGenerator, makeRaid1Spec, makeStorageDocument } from "../../test/machines/machines.ts";
import type { DiskReplacementInput, DiskReplacementPlan } from "./replace-plan.ts";
import { planArrayDiskReplacement } from "./replace-plan.ts";
import { planStorage } from "./plan.ts";
import { blankDisk } from "../../test/support/disks.ts";

const MIB = 1024 * 1024;
const uuid = "557c5b94:881be2de:bc5f369b:49d8761f";
const dashed = "557c5b94-881b-e2de-bc5f-369b49d8761f";

const disk = (serial: string, more: Partial<Disk> = {}): Disk => {
  const links = [`/dev/disk/by-id/virtio-${serial}`];
  const identity = { serial, sizeBytes: more.sizeBytes ?? 512 * MIB };
  return blankDisk(`/dev/vd${serial.toLowerCase()}`, identity, { links, ...more });
};
const signature = (device: string, type: string, more: Partial<Signature> = {}): Signature => ({
  type,
  device,
  where: "the whole disk",
  ...more,
});
const member = (serial: string, more: Partial<Disk> = {}): Disk => {
  const plain = disk(serial, more);
  return {
    ...plain,
    signatures: [signature(plain.path, "linux_raid_member", { uuid: dashed })],
    users: [{ kind: "md", name: "md127", isBusy: true }],
  };
};

const machine = (...disks: Disk[]): DiskInventory => ({
  disks,
  arrays: [
    {
      uuid,
      name: "data",
      level: "raid1",
      path: "/dev/md127",
      memberPaths: disks.filter(({ signatures }) => signatures[0]?.uuid === dashed).map(({ path }) => path),
      expectedMembers: 2,
      filesystemUuid: "f",
    },
  ],
  unknown: [],
});

const record: OwnedStorage = {
  kind: "raid",
  name: "data",
  uuid,
  filesystemUuid: "f",
  disks: [disk("A").identity, disk("B").identity],
};

function report(states: Readonly<Record<string, MemberState>>, more: Partial<RaidArrayStatus> = {}): RaidArrayStatus {
  const members = Object.entries(states).map(([serial, state], role): ArrayMember => ({
    serial,
    state,
    role,
    ...(state === "missing" ? {} : { device: `/dev/vd${serial.toLowerCase()}` }),
  }));
  const active = members.filter(({ state }) => state === "active").length;
  return {
    name: "data",
    level: "raid1",
    state: active < 2 ? "degraded" : "healthy",
    active,
    expected: 2,
    members,
    ...more,
  };
}

const healthy = report({ A: "active", B: "active" });
const degraded = report({ A: "active", B: "missing" });

interface Case extends Partial<Omit<DiskReplacementInput, "request">> {
  readonly old?: string;
  readonly new?: string;
  readonly wipe?: boolean;
  readonly spec?: Partial<RaidSpec>;
}

function plan({ old = "B", new: newDisk = "C", wipe = false, spec = {}, ...more }: Case = {}): DiskReplacementPlan {
  return planArrayDiskReplacement({
    request: { array: "data", old, new: newDisk, isWipeAllowed: wipe },
    id: 3,
    isResumed: false,
    document: makeStorageDocument({ raid: [makeRaid1Spec(spec)] }),
    inventory: machine(member("A"), member("B"), disk("C")),
    owned: [record],
    intents: [],
    arrays: [healthy],
    ...more,
  });
}

const ids = ({ steps }: DiskReplacementPlan): string[] => steps.map(({ id }) => id.replace("raid:data:replace:3:", ""));
const codes = ({ findings }: DiskReplacementPlan): string[] =>
  findings.filter(({ severity }) => severity === "error").map(({ code, path }) => `${code} ${path}`);

describe("replacing an array member", () => {
  test("keeps a working member until the rebuild is complete, and clears it last", () => {
    const planned = plan();
    expect(codes(planned)).toEqual([]);
    expect(ids(planned)).toEqual(["add", "rebuild", "retire"]);
    expect(planned.steps[1]).toMatchObject({ member: { path: "/dev/vdc" }, leaving: { path: "/dev/vdb" } });
    expect(planned.steps.map(({ destroys }) => destroys?.map(({ serial }) => serial))).toEqual([
      ["C"],
      undefined,
      ["B"],
    ]);
    expect(planned.replaced).toMatchObject({ array: "data", old: { serial: "B" }, new: { serial: "C" } });
  });

  test("replaces an old disk with an unreadable sector, and warns that it may not be cleared", () => {
    const unknown = ["/dev/vdb: failed to read the first MiB of the device: Input/output error"];
    const planned = plan({ inventory: { ...machine(member("A"), member("B"), disk("C")), unknown } });
    expect(ids(planned)).toEqual(["add", "rebuild", "retire"]);
    expect(planned.findings).toMatchObject([{ severity: "warning", code: "unreadable", path: "old" }]);
  });

  test("clears nothing if the old member is gone", () => {
    expect(ids(plan({ inventory: machine(member("A"), disk("C")), arrays: [degraded] }))).toEqual(["add", "rebuild"]);
  });

  test("accepts disks named by WWN or by path", () => {
    expect(codes(plan({ old: "/dev/disk/by-id/virtio-B", new: "/dev/vdc" }))).toEqual([]);
    const named: OwnedStorage = { ...record, disks: [disk("A").identity, { wwn: "0x5", sizeBytes: 512 * MIB }] };
    const inventory = machine(member("A"), disk("C"));
    expect(codes(plan({ old: "0x5", owned: [named], inventory, arrays: [degraded] }))).toEqual([]);
  });

  test("replaces a spare", () => {
    const owned = [{ ...record, disks: [...record.disks, disk("S").identity] }];
    const planned = plan({
      old: "S",
      owned,
      spec: { spares: [{ serial: "S" }] },
      inventory: machine(member("A"), member("B"), member("S"), disk("C")),
      arrays: [report({ A: "active", B: "active", S: "spare" })],
    });
    expect(codes(planned)).toEqual([]);
    expect(planned.replaced).toMatchObject({ old: { serial: "S" }, new: { serial: "C" } });
  });
});

describe("refuses and plans nothing for", () => {
  const old = signature("/dev/vdc", "ext4", { label: "photos" });
  const refusals: readonly (readonly [string, Case, string])[] = [
    ["an array that the node does not own", { owned: [] }, "array-not-found array"],
    ["an old disk that is not a member", { old: "X" }, "not-a-member old"],
    ["a new disk that is not present", { new: "X" }, "disk-not-found new"],
    [
      "a disk that holds data",
      { inventory: machine(member("A"), member("B"), disk("C", { signatures: [old] })) },
      "holds-data new",
    ],
    [
      "a disk with an unreadable sector",
      {
        wipe: true,
        inventory: {
          ...machine(member("A"), member("B"), disk("C")),
          unknown: ["/dev/vdc: failed to read the first MiB of the device: Input/output error"],
        },
      },
      "unreadable new",
    ],
    [
      "a disk in use, even with --wipe",
      {
        wipe: true,
        inventory: machine(
          member("A"),
          member("B"),
          disk("C", { users: [{ kind: "mount", name: "/srv", isBusy: true }] }),
        ),
      },
      "in-use new",
    ],
    [
      "the boot media",
      { inventory: machine(member("A"), member("B"), disk("C", { isBootMedium: true })) },
      "disk-not-found new",
    ],
    [
      "the system disk",
      { wipe: true, inventory: machine(member("A"), member("B"), disk("C", { isSystemDisk: true })) },
      "disk-not-found new",
    ],
    [
      "a disk that is too small",
      { inventory: machine(member("A"), member("B"), disk("C", { sizeBytes: 511 * MIB })) },
      "member-too-small new",
    ],
    [
      "a disk with a different sector size",
      { inventory: machine(member("A"), member("B"), disk("C", { logicalSectorBytes: 4096 })) },
      "mixed-sectors new",
    ],
    [
      "a serial that matches two disks",
      { inventory: machine(member("A"), member("B"), disk("C"), disk("C", { path: "/dev/vdd" })) },
      "disk-not-found new",
    ],
    ["a RAID 0 array", { spec: { level: 0 } }, "no-redundancy array"],
    [
      "an array that has failed",
      { arrays: [report({ A: "missing", B: "missing" }, { state: "failed" })] },
      "array-lost array",
    ],
    [
      "a working member while another is missing",
      { old: "A", arrays: [degraded], inventory: machine(member("A"), disk("C")) },
      "other-missing old",
    ],
    [
      "a working member while the array is resyncing",
      { arrays: [report({ A: "active", B: "active" }, { state: "resyncing" })] },
      "array-busy array",
    ],
  ];
  for (const [name, input, code] of refusals) {
    test(name, () => {
      const planned = plan(input);
      expect(codes(planned)).toEqual([code]);
      expect([planned.steps, planned.replaced]).toEqual([[], undefined]);
    });
  }

  test("a new disk that is already a member of the array", () => {
    expect(codes(plan({ new: "A" }))).toEqual(["already-member new"]);
  });

  test("a disk with the node's own data, even with --wipe", () => {
    const inventory = machine(
      member("A"),
      member("B"),
      disk("C", { signatures: [signature("/dev/vdc", "ext4", { uuid: "mine" })] }),
    );
    const other: OwnedStorage = { kind: "disk", name: "plain", uuid: "mine", disks: [disk("C").identity] };
    expect(codes(plan({ inventory, wipe: true, owned: [record, other] }))).toEqual(["own-data new"]);
  });

  test("a raw disk of the document, whether it is blank or in use", () => {
    const raw: OwnedStorage = { kind: "disk", name: "raw", uuid: "nowhere", disks: [disk("C").identity] };
    const used = disk("C", { signatures: [signature("/dev/vdc", "ceph_bluestore")] });
    for (const each of [disk("C"), used]) {
      const planned = plan({ wipe: true, inventory: machine(member("A"), member("B"), each), owned: [record, raw] });
      expect([codes(planned), planned.steps]).toEqual([["claimed-twice new"], []]);
      expect(planned.findings[0]?.message).toContain("belongs to disk raw on this node");
    }
  });

  test("a member of another array that came back blank", () => {
    const other: OwnedStorage = { kind: "raid", name: "other", uuid: "1", disks: [disk("C").identity] };
    expect(codes(plan({ owned: [record, other] }))).toEqual(["claimed-twice new"]);
    // A volume on the array is recorded with the array's disks, which is not a conflict.
    const volume: OwnedStorage = { kind: "luks", name: "vault", uuid: "2", disks: record.disks };
    expect(codes(plan({ owned: [record, volume] }))).toEqual([]);
  });

  test("a disk with data, with a hint that names only flags of cctl disk replace", () => {
    const uuid = "0e9554b0-c265-4354-9dd2-04caa654d74e";
    const inventory = machine(
      member("A"),
      member("B"),
      disk("C", { signatures: [signature("/dev/vdc", "ext4", { uuid })] }),
    );
    const other: OwnedStorage = { kind: "disk", name: "plain", uuid, disks: [disk("C").identity] };
    const hints = (more: object): (string | undefined)[] =>
      plan({ inventory, ...more }).findings.map(({ hint }) => hint);
    expect(hints({})).toEqual(["use --wipe to erase all data on this disk, or select a different disk"]);
    expect(hints({ wipe: true, owned: [record, other] })).toEqual([
      "choose another disk, or wipe this one on another machine; a disk replacement never erases data that Corium created",
    ]);
  });
});

test("wipes the new disk first if --wipe is given", () => {
  const inventory = machine(member("A"), member("B"), disk("C", { signatures: [signature("/dev/vdc", "ext4")] }));
  expect(ids(plan({ inventory, wipe: true }))).toEqual(["wipe", "add", "rebuild", "retire"]);
});

describe("resuming a replacement after a power loss", () => {
  const interrupted = machine(member("A"), member("B"), { ...member("C"), users: [] });

  test("does not treat the superblock that the request itself wrote as foreign data", () => {
    expect(codes(plan({ inventory: interrupted }))).toEqual(["holds-data new"]);
    expect(ids(plan({ inventory: interrupted, isResumed: true }))).toEqual(["add", "rebuild", "retire"]);
  });

  test("continues an interrupted rebuild without wiping anything", () => {
    const arrays = [report({ A: "active", B: "active", C: "rebuilding" }, { state: "rebuilding" })];
    const inventory = machine(member("A"), member("B"), member("C"));
    expect(ids(plan({ inventory, arrays, isResumed: true }))).toEqual(["add", "rebuild", "retire"]);
  });
});

describe("resolving the document's disks after a replacement", () => {
  const replaced = plan().replaced as ReplacedDisk;
  const owned: OwnedStorage = { ...record, disks: [disk("A").identity, disk("C").identity] };
  const inventory = machine(member("A"), member("C"));
  const replan = (
    refs: readonly string[],
    more: readonly ReplacedDisk[] = [replaced],
    machineState = inventory,
  ): string[] => {
    const document = makeStorageDocument({
      raid: [makeRaid1Spec({ devices: refs.map((serial) => ({ serial })), wipe: true })],
    });
    const input = {
      document,
      inventory: machineState,
      owned: [owned],
      intents: [],
      uuid: createSequentialUuidGenerator(),
    };
    const { steps, findings } = planStorage({ ...input, replaced: more });
    return [...findings.map(({ code }) => code), ...steps.map(({ id }) => id)];
  };
  const adopted = ["raid:data:assemble", "raid:data:config", "mount:data"];

  test("resolves both the old and the new disk's selector to the new disk", () => {
    expect(replan(["A", "B"])).toEqual(adopted);
    expect(replan(["A", "C"])).toEqual(adopted);
    expect(replan(["A", "B"], [])).toContain("disk-not-found");
  });

  test("ignores the old disk if it is plugged in again", () => {
    expect(replan(["A", "B"], [replaced], machine(member("A"), disk("B"), member("C")))).toEqual(adopted);
  });

  test("reports the new disk if it is missing", () => {
    expect(replan(["A", "B"], [replaced], machine(member("A")))).toContain("own-incomplete");
  });
});
