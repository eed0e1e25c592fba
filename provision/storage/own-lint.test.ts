/**
 * Tests a document that changes between two runs of one bootstrap, and consent to destroy what the first run created.
 */
import { describe, expect, test } from "bun:test";
import type { LuksSpec } from "../../config/document.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { StepIntent } from "../../state/model.ts";
import type { StorageDocument } from "../../test/machines/generated.ts";
import { createPrefixedUuidGenerator } from "../../test/machines/cases.ts";
import {
  createSequentialUuidGenerator,
  getRecordedInventory,
  makeRaid1Spec,
  makeDiskSpec,
  makeStorageDocument,
} from "../../test/machines/machines.ts";
import { simulateStorageStep } from "../../test/support/fake-disks/simulate-step.ts";
import type { StoragePlan } from "./plan.ts";
import { planStorage } from "./plan.ts";
import type { StorageStep } from "./entry-plan.ts";

const vault = (more: Partial<LuksSpec> = {}): LuksSpec => ({
  name: "vault",
  device: { serial: "A" },
  unlock: "passphrase",
  passphrase: "correct horse",
  filesystem: "ext4",
  mountPoint: "/srv/vault",
  wipe: false,
  ...more,
});
const bareMirror = (more: Parameters<typeof makeRaid1Spec>[0] = {}) => {
  const { mountPoint: _, ...bare } = makeRaid1Spec({ filesystem: "none", ...more });
  return bare;
};

/** Tracks what executed steps have left on the disks and in the journal. */
class FakeNode {
  inventory: DiskInventory = getRecordedInventory("blank-pair");
  readonly intents = new Map<string, StepIntent>();
  owned: StoragePlan["owned"] = [];
  atMs = 1;

  plan(document: StorageDocument, ownLossSinceMs?: number): StoragePlan {
    return planStorage({
      document,
      inventory: this.inventory,
      owned: this.owned,
      intents: [...this.intents.values()],
      uuid:
        this.intents.size === 0
          ? createSequentialUuidGenerator()
          : createPrefixedUuidGenerator(String(this.atMs).repeat(8)),
      ...(ownLossSinceMs === undefined ? {} : { ownLossSinceMs }),
    });
  }

  run(step: StorageStep, isWhole = true): void {
    this.inventory = simulateStorageStep(this.inventory, step, isWhole);
    const { id, destroys = [] } = step;
    if (destroys.length === 0) return;
    const open = { stepId: id, step, disks: destroys, openedAtMs: this.atMs };
    this.intents.set(id, isWhole ? { ...open, closedAtMs: this.atMs } : open);
  }
}

const errorsOf = ({ findings }: StoragePlan): string[] =>
  findings.filter((each) => each.severity === "error").map((each) => `${each.code} ${each.path}: ${each.message}`);

const ARRAY = "array data (00000000:00004000:80000000:00000001)";

describe("changing the document after a first run has created its storage", () => {
  const cases: readonly (readonly [
    what: string,
    first: Parameters<typeof makeStorageDocument>[0],
    then: Parameters<typeof makeStorageDocument>[0],
    refusal: string,
  ])[] = [
    [
      "refuses to change a mirror to RAID 0",
      { raid: [makeRaid1Spec()] },
      { raid: [makeRaid1Spec({ level: 0 })] },
      `own-differs raid[0].level: ${ARRAY} was created by this node as raid1, but the document specifies raid0`,
    ],
    [
      "refuses to change RAID 0 to a mirror",
      { raid: [makeRaid1Spec({ level: 0 })] },
      { raid: [makeRaid1Spec()] },
      `own-differs raid[0].level: ${ARRAY} was created by this node as raid0, but the document specifies raid1`,
    ],
    [
      "refuses to change an array from ext4 to xfs",
      { raid: [makeRaid1Spec()] },
      { raid: [makeRaid1Spec({ filesystem: "xfs" })] },
      `own-differs raid[0].filesystem: ${ARRAY} has an ext4 filesystem created by this node, but the document specifies xfs`,
    ],
    [
      "refuses to change an array from ext4 to no filesystem",
      { raid: [makeRaid1Spec()] },
      { raid: [bareMirror()] },
      `own-differs raid[0].filesystem: ${ARRAY} has an ext4 filesystem created by this node, but the document specifies none`,
    ],
    [
      "refuses to change a disk from ext4 to xfs",
      { disks: [makeDiskSpec()] },
      { disks: [makeDiskSpec({ filesystem: "xfs" })] },
      "own-differs disks[0].filesystem: disk /dev/vdb (no model, serial A, 512 MiB) has an ext4 filesystem created by this node, but the document specifies xfs",
    ],
    [
      "refuses to change a volume from ext4 to xfs",
      { luks: [vault()] },
      { luks: [vault({ filesystem: "xfs" })] },
      "own-differs luks[0].filesystem: volume vault (00000000-0000-4000-8000-000000000001) has an ext4 filesystem created by this node, but the document specifies xfs",
    ],
  ];
  for (const [title, first, changed, refusal] of cases) {
    test(title, () => {
      const node = new FakeNode();
      const firstPlan = node.plan(makeStorageDocument(first));
      for (const step of firstPlan.steps) node.run(step);
      expect(errorsOf(node.plan(makeStorageDocument(changed)))).toEqual([refusal]);
      // The result is the same if only the ownership record remains.
      if (first.luks === undefined) {
        const recorded = new FakeNode();
        recorded.inventory = node.inventory;
        recorded.owned = firstPlan.owned;
        expect(errorsOf(recorded.plan(makeStorageDocument(changed)))).toEqual([refusal]);
      }
      expect(errorsOf(node.plan(makeStorageDocument(first)))).toEqual([]);
    });
  }

  test("hints at wipe: true if --wipe-own was given without it", () => {
    const node = new FakeNode();
    for (const step of node.plan(makeStorageDocument({ disks: [makeDiskSpec()] })).steps) node.run(step);
    const { findings } = node.plan(makeStorageDocument({ disks: [makeDiskSpec({ name: "other" })] }), 5);
    expect(findings.find(({ code }) => code === "own-data")?.hint).toBe(
      "choose another disk, or erase this data by using both wipe: true and --wipe-own",
    );
  });

  test("refuses to turn a member of an existing array into a spare", () => {
    const node = new FakeNode();
    const third = { ...node.inventory.disks[1], path: "/dev/vdd", links: [], identity: { serial: "C", sizeBytes: 1 } };
    node.inventory = { ...node.inventory, disks: [...node.inventory.disks, third as DiskInventory["disks"][number]] };
    const three = makeRaid1Spec({ devices: [{ serial: "A" }, { serial: "B" }, { serial: "C" }] });
    for (const step of node.plan(makeStorageDocument({ raid: [three] })).steps) node.run(step);
    const [first, second, spare] = three.devices;
    if (first === undefined || second === undefined || spare === undefined) throw new Error("three devices");
    const split = { ...three, devices: [first, second], spares: [spare] };
    expect(errorsOf(node.plan(makeStorageDocument({ raid: [split] })))).toEqual([
      `own-differs raid[0].devices: ${ARRAY} was created by this node with 3 members and 0 spares, but the document lists 2 and 1`,
    ]);
  });

  test("refuses to change an existing volume's unlock method", () => {
    const node = new FakeNode();
    for (const step of node.plan(makeStorageDocument({ luks: [vault()] })).steps) node.run(step);
    const tpm = { versionMajor: 2, isEfi: true, isSecureBoot: true, isAcknowledged: false } as const;
    const replanned = planStorage({
      document: makeStorageDocument({ luks: [vault({ unlock: "tpm2" })] }),
      inventory: node.inventory,
      owned: [],
      intents: [...node.intents.values()],
      uuid: createSequentialUuidGenerator(),
      volumes: { tpm, probed: new Map() },
    });
    expect(errorsOf(replanned)).toEqual([
      "own-differs luks[0].unlock: volume vault (00000000-0000-4000-8000-000000000001) was created by this node with unlock: passphrase, but the document specifies tpm2",
    ]);
  });

  test("refuses a different RAID level after a power loss during mdadm --create", () => {
    const node = new FakeNode();
    const [create] = node.plan(makeStorageDocument({ raid: [makeRaid1Spec({ level: 0 })] })).steps;
    if (create === undefined) throw new Error("nothing was planned");
    node.run(create, false);
    expect(errorsOf(node.plan(makeStorageDocument({ raid: [makeRaid1Spec()] })))).toEqual([
      `own-differs raid[0].level: ${ARRAY} was created by this node as raid0, but the document specifies raid1`,
    ]);
    // With consent to destroy it, the array is recreated. If mdadm has not written anything yet, nothing is in the way.
    const recreated = node.plan(makeStorageDocument({ raid: [makeRaid1Spec({ wipe: true })] }), 1);
    expect(recreated.steps.map(({ id }) => id).slice(0, 2)).toEqual(["raid:data:wipe:0", "raid:data:create"]);
    const early = new FakeNode();
    early.intents.set(create.id, { stepId: create.id, step: create, disks: create.destroys ?? [], openedAtMs: 1 });
    expect(early.plan(makeStorageDocument({ raid: [makeRaid1Spec()] })).steps[0]).toMatchObject({
      id: create.id,
      level: 1,
    });
  });

  test("recreates its own interrupted ext4 as xfs if the document has changed", () => {
    const node = new FakeNode();
    const [mkfs] = node.plan(makeStorageDocument({ disks: [makeDiskSpec()] })).steps;
    if (mkfs === undefined) throw new Error("nothing was planned");
    node.run(mkfs, false);
    const replanned = node.plan(makeStorageDocument({ disks: [makeDiskSpec({ filesystem: "xfs" })] }));
    expect(errorsOf(replanned)).toEqual([]);
    expect(replanned.steps[0]).toMatchObject({
      id: mkfs.id,
      filesystem: "xfs",
      uuid: (mkfs as { uuid?: string }).uuid,
    });
  });
});

describe("a power loss while recreating the node's own storage under --wipe-own", () => {
  const documents: Readonly<Record<string, StorageDocument>> = {
    "an array": makeStorageDocument({ raid: [makeRaid1Spec({ wipe: true })] }),
    "a disk": makeStorageDocument({ disks: [makeDiskSpec({ wipe: true })] }),
    "a volume": makeStorageDocument({ luks: [vault({ wipe: true })] }),
    "a volume on an array": makeStorageDocument({
      raid: [bareMirror({ wipe: true })],
      luks: [vault({ device: "/dev/md/data", wipe: true })],
    }),
    "a volume on an array, where only the array says wipe": makeStorageDocument({
      raid: [bareMirror({ wipe: true })],
      luks: [vault({ device: "/dev/md/data" })],
    }),
  };
  for (const [title, document] of Object.entries(documents)) {
    test(`${title}: creates the new filesystem exactly once and mounts it`, () => {
      const stepCount = provisionedNode(document).plan(document, 5).steps.length;
      expect(stepCount).toBeGreaterThan(2);
      for (let at = 0; at <= 2 * stepCount; at += 1) {
        // Even values lose power between two steps, and odd values in the middle of one.
        const completedSteps = Math.floor(at / 2);
        const node = provisionedNode(document);
        const old = [...node.intents.values()].map(({ step }) => (step as { uuid?: string }).uuid);
        node.atMs = 6;
        const again = node.plan(document, 5).steps;
        for (const step of again.slice(0, completedSteps)) node.run(step);
        const interruptedStep = at % 2 === 0 ? undefined : again[completedSteps];
        if (interruptedStep !== undefined) node.run(interruptedStep, false);
        node.atMs = 7;
        const resumed = node.plan(document, 5);
        expect({ at, said: errorsOf(resumed) }).toEqual({ at, said: [] });
        const filesystemSteps = resumed.steps.filter(({ kind }) => kind === "disk:filesystem");
        const mounts = resumed.steps.flatMap((step) => (step.kind === "disk:mount" ? [step.uuid] : []));
        expect(mounts).toHaveLength(1);
        expect({ at, isOld: old.includes(mounts[0]) }).toEqual({ at, isOld: false });
        // A filesystem that was created under --wipe-own is not created twice.
        const wasCreated = [...node.intents.values()].some(
          ({ step, openedAtMs, closedAtMs }) => openedAtMs === 6 && closedAtMs === 6 && step.kind === "disk:filesystem",
        );
        expect({ at, made: filesystemSteps.length }).toEqual({ at, made: wasCreated ? 0 : 1 });
      }
    });
  }

  function provisionedNode(document: StorageDocument): FakeNode {
    const node = new FakeNode();
    const { steps, owned } = node.plan(document);
    for (const step of steps) node.run(step);
    node.owned = owned;
    return node;
  }
});
