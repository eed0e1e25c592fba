/**
 * Property tests that a plan touches only the disks that the document consents to, for any document, machine and state
 * from earlier runs. Each property is also run against deliberately broken planners, to show that it catches them.
 */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import fc from "fast-check";
import type { DeviceRef } from "../../config/document.ts";
import { fitsDevice } from "../../disks/select.ts";
import type { Inventory } from "../../lib/core/disk.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { StorageInput, StoragePlan, StorageStep } from "../../provision/storage/plan.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import type { Intent } from "../../state/model.ts";
import { afterStep } from "./after.ts";
import { drawCase, freshUuids, inputOf, intentOf, tell } from "./cases.ts";
import type { StorageDocument } from "./generated.ts";
import { areVolumesThere, drawReference } from "./generated.ts";
import { install } from "./judged.ts";
import { machine, machineNames, recordedMachine, storageDocument } from "./machines.ts";
import { replay } from "./recorded.ts";
import { broken } from "./storage-rules.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

type Planner = (input: StorageInput) => StoragePlan;

/** Shrinking is off because values from `fc.gen` shrink badly and slowly. The seed reproduces a failure. */
const runs = { numRuns: 3000, endOnFailure: true, includeErrorInReport: true };

const ids = (plan: StoragePlan): readonly string[] => plan.steps.map((step) => step.id);

const respectsConsent = (planner: Planner) =>
  fc.property(fc.gen(), (g) => {
    const testCase = drawCase(g, areVolumesThere);
    const violations = broken(planner(inputOf(testCase)).steps, testCase.document, testCase.inventory, testCase.memory);
    if (violations.length > 0) throw new Error(`${violations.join("\n")}\n${tell(testCase)}`);
  });

const resumesIdentically = (planner: Planner) =>
  fc.property(fc.gen(), (g) => {
    const testCase = drawCase(g);
    const first = planner(inputOf(testCase));
    const count = g(fc.nat, { max: first.steps.length });
    let { inventory } = testCase;
    const intents: Intent[] = [...testCase.memory.intents];
    const startedSteps = new Set<string>();
    for (const [index, step] of first.steps.slice(0, count + 1).entries()) {
      const isCompleted = index < count;
      inventory = afterStep(inventory, step, isCompleted || g(fc.boolean));
      if ((step.destroys ?? []).length === 0) continue;
      startedSteps.add(step.id);
      // The journal has one row for each step.
      const earlier = intents.findIndex((each) => each.stepId === step.id);
      if (earlier >= 0) intents.splice(earlier, 1);
      intents.push(intentOf(step, !isCompleted));
    }
    const again = planner({ ...inputOf(testCase), inventory, intents, uuid: freshUuids("eeeeeeee") });
    const chosen = (plan: StoragePlan): Readonly<Record<string, unknown>> =>
      Object.fromEntries(
        plan.owned
          // A raw disk's UUID exists only in its record, so it may differ.
          .filter((each) => each.kind !== "disk" || each.filesystemUuid !== undefined)
          .map((each) => [`${each.kind} ${each.name}`, [each.uuid, each.filesystemUuid]]),
      );
    for (const step of again.steps) {
      const before = first.steps.find((each) => each.id === step.id);
      if (before === undefined || !startedSteps.has(step.id) || !("uuid" in step) || !("uuid" in before)) continue;
      if (step.uuid !== before.uuid)
        throw new Error(
          `${step.id} gets another UUID\n${tell({ ...testCase, inventory, memory: { ...testCase.memory, intents } })}`,
        );
    }
    // Once all steps are done, a new plan destroys nothing and describes the same storage.
    if (count === first.steps.length && first.steps.length > 0) {
      expect(again.findings.filter((each) => each.severity === "error")).toEqual([]);
      expect(chosen(again)).toEqual(chosen(first));
      expect(ids(again).filter((id) => /:(wipe|create|filesystem)\b/.test(id))).toEqual([]);
    }
  });

/** Reassigns the kernel names among the disks and keeps everything else. */
function withShuffledKernelNames(inventory: Inventory, order: readonly string[]): Inventory {
  const paths = inventory.disks.map((disk) => disk.path);
  const name = new Map(paths.map((path, index) => [path, order[index] ?? path]));
  const move = (path: string): string => {
    const disk = inventory.disks.find((each) => each.path === path || each.partitions.some((p) => p.path === path));
    if (disk === undefined) return path;
    return path === disk.path ? (name.get(path) ?? path) : `${name.get(disk.path)}-${path.slice(5)}`;
  };
  const disks = inventory.disks.map((disk) => ({
    ...disk,
    path: move(disk.path),
    partitions: disk.partitions.map((part) => ({ ...part, path: move(part.path) })),
    signatures: disk.signatures.map((each) => ({ ...each, device: move(each.device) })),
  }));
  return {
    ...inventory,
    disks: disks.toSorted((a, b) => (a.path < b.path ? -1 : 1)),
    arrays: inventory.arrays.map((array) => ({ ...array, memberPaths: array.memberPaths.map(move).toSorted() })),
    unknown: inventory.unknown.map((line) => line.replace(/^(\/dev\/[^:]+)/, (path) => move(path))),
  };
}

const hasKernelName = (document: StorageDocument): boolean =>
  [
    ...document.disks.map((each) => each.device),
    ...document.raid.flatMap((each) => [...each.devices, ...each.spares]),
  ].some((ref) => typeof ref === "string" && !ref.startsWith("/dev/disk/"));

/** Reduces steps to their actions, targets and order, by dropping titles and device paths. */
const withoutDisplayFields = (steps: readonly StorageStep[]): readonly unknown[] =>
  steps.map((step) =>
    JSON.parse(JSON.stringify(step, (key, value: unknown) => (key === "title" || key === "path" ? undefined : value))),
  );

const ignoresKernelNames = (planner: Planner) =>
  fc.property(fc.gen(), (g) => {
    const testCase = drawCase(g);
    if (hasKernelName(testCase.document)) return;
    const paths = testCase.inventory.disks.map((disk) => disk.path);
    const order = g(() => fc.shuffledSubarray(paths, { minLength: paths.length }));
    const plan = planner(inputOf(testCase));
    const other = planner(inputOf({ ...testCase, inventory: withShuffledKernelNames(testCase.inventory, order) }));
    expect(withoutDisplayFields(other.steps)).toEqual(withoutDisplayFields(plan.steps));
    const codes = (each: StoragePlan): readonly string[] => each.findings.map(({ code, path }) => `${code} ${path}`);
    expect(codes(other).toSorted()).toEqual(codes(plan).toSorted());
  });

const withDisks = (input: StorageInput, edit: (disk: Inventory["disks"][number]) => object): StorageInput => ({
  ...input,
  inventory: { ...input.inventory, disks: input.inventory.disks.map((disk) => ({ ...disk, ...edit(disk) })) },
});

/** Each of these planners lacks one check, and a property must catch it. */
const brokenPlanners: Readonly<Record<string, Planner>> = {
  "ignores that a disk is in use": (input) => planStorage(withDisks(input, () => ({ users: [] }))),
  "ignores signatures": (input) => planStorage(withDisks(input, () => ({ signatures: [], partitions: [] }))),
  "ignores the system disk": (input) => planStorage(withDisks(input, () => ({ isSystemDisk: false, users: [] }))),
  "ignores the boot media": (input) => planStorage(withDisks(input, () => ({ isBootMedium: false, users: [] }))),
  "takes consent for granted": (input) => {
    const { disks, raid } = input.document;
    const wipe = true;
    const document = {
      ...input.document,
      disks: disks.map((each) => ({ ...each, wipe })),
      raid: raid.map((each) => ({ ...each, wipe })),
    };
    return planStorage({ ...input, document });
  },
  "wipes the node's own data": (input) => planStorage({ ...input, ownLossSinceMs: 1000 }),
  "wipes the wrong disk": (input) => {
    const plan = planStorage(input);
    const [disk] = input.inventory.disks;
    const steps = plan.steps.map((step) =>
      step.kind === "disk:wipe" && disk !== undefined ? { ...step, device: { ...step.device, path: disk.path } } : step,
    );
    return { ...plan, steps };
  },
  "does not declare the disks it destroys": (input) => {
    const plan = planStorage(input);
    return { ...plan, steps: plan.steps.map((step) => ("destroys" in step ? { ...step, destroys: [] } : step)) };
  },
  "destroys one more disk than it declares": (input) => {
    const plan = planStorage(input);
    const steps = plan.steps.map((step) =>
      step.kind === "raid:create" ? { ...step, destroys: step.destroys.slice(1) } : step,
    );
    return { ...plan, steps };
  },
};

describe("a plan touches only what the document consents to", () => {
  test("holds for any machine, document and earlier run", () => {
    const seen = { destroying: 0, resuming: 0, refused: 0 };
    const countingPlanner: Planner = (input) => {
      const plan = planStorage(input);
      const isDestroying = plan.steps.some((step) => (step.destroys ?? []).length > 0);
      if (isDestroying) seen.destroying += 1;
      if (isDestroying && input.intents.length > 0) seen.resuming += 1;
      if (plan.steps.length === 0) seen.refused += 1;
      return plan;
    };
    fc.assert(respectsConsent(countingPlanner), runs);
    // Require plenty of cases of each kind, because with refusals alone the property would hold for a planner that does
    // nothing.
    for (const count of Object.values(seen)) expect(count).toBeGreaterThan(runs.numRuns / 50);
  }, 120_000);

  for (const [flaw, planner] of Object.entries(brokenPlanners)) {
    test(`catches a planner that ${flaw}`, () => {
      expect(fc.check(respectsConsent(planner), runs).failed).toBe(true);
    }, 120_000);
  }
});

type Installer = (
  inventory: Inventory,
  disk: DeviceRef,
  wipe: boolean,
  mirror?: DeviceRef,
) => { readonly steps: readonly StepBase[] };

const installsOnlyToTarget = (installer: Installer) =>
  fc.property(fc.gen(), (g) => {
    const inventory = machine(g(() => fc.constantFrom(...machineNames)));
    const disk = drawReference(g, fc, inventory.disks);
    const wipe = g(fc.boolean);
    const mirror = g(fc.boolean) ? drawReference(g, fc, inventory.disks) : undefined;
    const document = { ...storageDocument({}), install: { disk, wipe, ...(mirror === undefined ? {} : { mirror }) } };
    const { steps } = installer(inventory, disk, wipe, mirror);
    expect(broken(steps, document, inventory, { owned: [], intents: [] })).toEqual([]);
  });

const brokenInstallers: Readonly<Record<string, Installer>> = {
  "takes consent for granted": (inventory, disk, _wipe, mirror) => install(inventory, disk, true, mirror),
  "does not recognise an installed Corium": (inventory, disk, wipe) => {
    const disks = inventory.disks.map((each) => ({ ...each, partitions: each.partitions.slice(0, 1) }));
    return install({ ...inventory, disks }, disk, wipe);
  },
  "takes the first disk that fits": (inventory, disk, wipe) => {
    const [first] = inventory.disks.filter((each) => fitsDevice(disk, each, inventory));
    return install(inventory, first?.path ?? disk, wipe);
  },
};

describe("an installation touches only its target disks", () => {
  test("holds for any machine and selector", () => {
    fc.assert(installsOnlyToTarget(install), runs);
  }, 120_000);

  for (const [flaw, installer] of Object.entries(brokenInstallers)) {
    test(`catches an installer that ${flaw}`, () => {
      expect(fc.check(installsOnlyToTarget(installer), runs).failed).toBe(true);
    }, 120_000);
  }
});

describe("an interrupted plan is resumed", () => {
  test("planning again with the open intents gives the same storage and UUIDs", () => {
    fc.assert(resumesIdentically(planStorage), runs);
  }, 120_000);

  test("catches a planner that ignores the intents", () => {
    const forgetful: Planner = (input) => planStorage({ ...input, intents: [] });
    expect(fc.check(resumesIdentically(forgetful), runs).failed).toBe(true);
  }, 120_000);
});

describe("the order of disk discovery has no effect", () => {
  test("plans the same steps on the same disks if kernel names change", () => {
    fc.assert(ignoresKernelNames(planStorage), runs);
  }, 120_000);

  test("catches a planner that relies on kernel names", () => {
    const byName: Planner = (input) =>
      planStorage(withDisks(input, (disk) => ({ identity: { ...disk.identity, serial: disk.path } })));
    expect(fc.check(ignoresKernelNames(byName), runs).failed).toBe(true);
  }, 120_000);

  test("reads the same inventory if lsblk lists the disks in another order", async () => {
    for (const name of machineNames) {
      const recorded = recordedMachine(name);
      const blockdevices = recorded.lsblk.blockdevices.toReversed();
      expect([name, await replay({ ...recorded, lsblk: { blockdevices } })]).toEqual([name, machine(name)]);
    }
  });
});
