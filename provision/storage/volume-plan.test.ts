/**
 * Tests the plans for encrypted volumes on one of the document's arrays. provision/storage/volumes.test.ts tests their
 * execution.
 */
import { describe, expect, test } from "bun:test";
import type { LuksSpec } from "../../config/document.ts";
import type { Disk, DiskInventory, MdArray, Signature } from "../../lib/core/disk.ts";
import type { StepIntent } from "../../state/model.ts";
import {
  createSequentialUuidGenerator,
  getRecordedInventory,
  makeRaid1Spec,
  makeStorageDocument,
} from "../../test/machines/machines.ts";
import type { StoragePlan } from "./plan.ts";
import { planStorage } from "./plan.ts";
import type { StoragePlanInput, StorageStep } from "./entry-plan.ts";

const plan = (
  inventory: DiskInventory,
  more: Pick<StoragePlanInput, "document"> & Partial<StoragePlanInput>,
): StoragePlan => planStorage({ inventory, owned: [], intents: [], uuid: createSequentialUuidGenerator(), ...more });
const ids = (result: StoragePlan): string[] => result.steps.map((step) => step.id);
const errors = (result: StoragePlan): string[] =>
  result.findings
    .filter((each) => each.severity === "error")
    .map((each) => `${each.code} ${each.path}: ${each.message}`);
const closed = (step: StorageStep): StepIntent => ({
  stepId: step.id,
  step,
  disks: step.destroys ?? [],
  openedAtMs: 1,
  closedAtMs: 2,
});

describe("a volume on an array", () => {
  const volume: LuksSpec = {
    name: "vault",
    device: "/dev/md/data",
    unlock: "passphrase",
    passphrase: "x",
    filesystem: "ext4",
    mountPoint: "/var/lib/k0s",
    wipe: false,
  };
  const bare = makeRaid1Spec({ filesystem: "none" });
  const { mountPoint: _, ...array } = bare;
  const document = makeStorageDocument({ raid: [array], luks: [volume] });
  const steps = [
    "raid:data:create",
    "raid:data:config",
    "luks:vault:key",
    "luks:vault:format",
    "luks:vault:crypttab",
    "luks:vault:open",
    "luks:vault:filesystem",
    "mount:vault",
  ];

  test("is created after the array, by its stable name, and k0s waits for its mount", () => {
    const result = plan(getRecordedInventory("blank-pair"), { document });
    expect(errors(result)).toEqual([]);
    expect(ids(result)).toEqual(steps);
    expect(result.steps[3]).toMatchObject({
      device: { path: "/dev/disk/by-id/md-uuid-00000000:00004000:80000000:00000001" },
      destroys: [{ serial: "A" }, { serial: "B" }],
    });
    expect(result.owned.map(({ kind, name }) => `${kind} ${name}`)).toEqual(["raid data", "luks vault"]);
  });

  /** Plans again as if the first `count` steps had run and the inventory showed their results. */
  function planAfterSteps(count: number, inside?: { readonly uuid: string; readonly type: string }): StoragePlan {
    const first = plan(getRecordedInventory("blank-pair"), { document });
    const executed = first.steps.slice(0, count).filter((step) => (step.destroys ?? []).length > 0);
    const create = first.steps[0];
    if (create?.kind !== "raid:create") throw new Error("no array is made");
    const pair = getRecordedInventory("blank-pair");
    const members = pair.disks
      .filter(({ identity }) => identity.serial === "A" || identity.serial === "B")
      .map(({ path }) => path);
    const found: MdArray = {
      uuid: create.uuid,
      name: "data",
      level: "raid1",
      memberPaths: members,
      expectedMembers: 2,
      ...(inside === undefined ? {} : { filesystemUuid: inside.uuid, filesystemType: inside.type }),
    };
    return plan({ ...pair, arrays: [found] }, { document, intents: executed.map(closed) });
  }

  test("is formatted on an existing array, whatever old signatures show through", () => {
    for (const inside of [undefined, { uuid: "old", type: "ext4" }, { uuid: "old", type: "crypto_LUKS" }]) {
      const result = planAfterSteps(2, inside);
      expect(errors(result)).toEqual([]);
      expect(ids(result)).toEqual(["raid:data:assemble", ...steps.slice(1)]);
    }
  });

  test("is opened instead of formatted if it exists, and a different header is an error", () => {
    const format = plan(getRecordedInventory("blank-pair"), { document }).steps[3];
    const uuid = format?.kind === "luks:format" ? format.uuid : "";
    const result = planAfterSteps(8, { uuid, type: "crypto_LUKS" });
    expect(errors(result)).toEqual([]);
    expect(ids(result)).toEqual([
      "raid:data:assemble",
      ...steps.slice(1).filter((id) => !/:(?:format|filesystem)$/.test(id)),
    ]);
    expect(errors(planAfterSteps(8, { uuid: "other", type: "crypto_LUKS" }))).toEqual([
      `own-incomplete luks[0].device: the LUKS header of volume vault (${uuid}), which this node created, was not found on array data`,
    ]);
  });

  test("of an earlier installation is not destroyed by wipe: true alone", () => {
    const pair = getRecordedInventory("blank-pair");
    const isMember = ({ identity }: Disk): boolean => identity.serial === "A" || identity.serial === "B";
    const uuid = "557c5b94:881be2de:bc5f369b:49d8761f";
    const signature = (device: string): Signature => ({
      type: "linux_raid_member",
      device,
      where: "the whole disk at 0x1000",
      uuid: "557c5b94-881b-e2de-bc5f-369b49d8761f",
    });
    const disks = pair.disks.map((disk) => (isMember(disk) ? { ...disk, signatures: [signature(disk.path)] } : disk));
    const found: MdArray = {
      uuid,
      name: "data",
      level: "raid1",
      memberPaths: disks.filter(isMember).map(({ path }) => path),
      expectedMembers: 2,
      filesystemUuid: "f",
      filesystemType: "crypto_LUKS",
      label: "corium-vault",
    };
    const planReinstall = (wipe: boolean, more: Partial<MdArray> = {}, ownLossSinceMs?: number): StoragePlan =>
      plan(
        { ...pair, disks, arrays: [{ ...found, ...more }] },
        {
          document: makeStorageDocument({ raid: [{ ...array, wipe }], luks: [{ ...volume, wipe }] }),
          ...(ownLossSinceMs === undefined ? {} : { ownLossSinceMs }),
        },
      );
    expect(errors(planReinstall(true))).toEqual([
      `own-data raid[0].devices: array data (${uuid}) contains volume vault from an earlier installation, which cannot be reused because it cannot be unlocked until the array is running`,
    ]);
    expect(ids(planReinstall(true))).toEqual([]);
    expect(errors(planReinstall(false)).map((each) => each.slice(0, 10))).toEqual(["holds-data", "holds-data"]);
    // A foreign volume is wiped with `wipe: true`, and the node's own with `--wipe-own` as well.
    expect(ids(planReinstall(true, { label: "photos" })).slice(0, 2)).toEqual(["raid:data:wipe:0", "raid:data:wipe:1"]);
    expect(ids(planReinstall(true, { name: "theirs" })).slice(0, 2)).toEqual(["raid:data:wipe:0", "raid:data:wipe:1"]);
    expect(ids(planReinstall(true, {}, 5)).slice(0, 2)).toEqual(["raid:data:wipe:0", "raid:data:wipe:1"]);
  });
});
