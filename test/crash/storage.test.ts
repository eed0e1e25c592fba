/** Crashes the storage setup of a first boot (disks, array, filesystems, mounts) at every host call. */
// budget: 900 s
import { describe, expect, test } from "bun:test";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { OwnedStorage } from "../../lib/core/disk.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { luksStepExecutors } from "../../luks/run-steps.ts";
import type { IntentJournal } from "../../provision/machine/execute.ts";
import { executeSteps } from "../../provision/machine/execute.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import { raidExecutors } from "../../raid/run-steps.ts";
import type { StepIntent } from "../../state/model.ts";
import { makeRaid1Spec, makeDiskSpec, makeStorageDocument } from "../machines/machines.ts";
import { SimulatedBlockLayer } from "../support/fake-disks/block-layer.ts";
import { createDiskPrograms } from "../support/fake-disks/programs.ts";
import { publishDevices } from "../support/fake-disks/publish.ts";
import type { FakeProgram } from "../support/fake-host.ts";
import { fakeHost } from "../support/fake-host.ts";
import { readCachedInventory } from "./cached-inventory.ts";
import type { CrashTestSubject } from "./crash-points.ts";
import { POWER_LOSS_MODES, runAtEveryCrashPoint } from "./crash-points.ts";
import {
  createSampleDataDisks,
  normalizeStorageIds,
  startFakeMountUnit,
  bootWithFakeStorage,
} from "./storage-fixture.ts";

const document = makeStorageDocument({
  disks: [
    makeDiskSpec({ name: "media", device: { serial: "C" }, filesystem: "xfs", mountPoint: "/srv/media" }),
    { name: "raw", device: { serial: "D" }, filesystem: "none", wipe: true },
  ],
  raid: [makeRaid1Spec({ wipe: true })],
});
const CONSENTED = ["A", "B", "C", "D"];

interface Sabotage {
  readonly machine?: (machine: SimulatedBlockLayer) => void;
  readonly programs?: Readonly<Record<string, FakeProgram>>;
  readonly journal?: Partial<IntentJournal>;
}

function createSubject(sabotage: Sabotage = {}, onCall?: () => void): CrashTestSubject {
  const machine = new SimulatedBlockLayer(createSampleDataDisks());
  const host = fakeHost({
    ...(onCall === undefined ? {} : { onCall }),
    programs: { ...createDiskPrograms(machine), ...sabotage.programs },
    newUnits: (name) => (name.endsWith(".mount") ? { onStart: (fake) => startFakeMountUnit(machine, name, fake) } : {}),
  });
  sabotage.machine?.(machine);
  const intents = new Map<string, StepIntent>();
  const journal: IntentJournal = {
    intents: () => [...intents.values()],
    open: (intent) => void intents.set(intent.stepId, intent),
    close: (stepId, closedAtMs) => {
      const intent = intents.get(stepId);
      if (intent !== undefined) intents.set(stepId, { ...intent, closedAtMs });
    },
  };
  let owned: readonly OwnedStorage[] = [];
  publishDevices(machine, host);
  const untouched = machine.disks.filter(({ serial }) => !CONSENTED.includes(serial));
  const inventory = () => readCachedInventory(host, machine);

  return {
    host,
    async run() {
      const found = await inventory();
      if (!found.ok) return formatError(found.error);
      const uuid = (): string => host.random.uuid();
      const plan = planStorage({ document, inventory: found.value, owned, intents: journal.intents(), uuid });
      const errors = plan.findings.filter(({ severity }) => severity === "error");
      if (errors.length > 0) return errors.map(formatFinding).join("\n");
      const done = await executeSteps(
        plan.steps,
        { ...diskStepExecutors, ...raidExecutors, ...luksStepExecutors },
        {
          host,
          secrets: new Map(),
          journal: { ...journal, ...sabotage.journal },
          inventory,
        },
      );
      if (!done.ok) return formatError(done.error);
      // Record the storage as owned once all of it exists, as bootstrap does.
      owned = plan.owned;
      return undefined;
    },
    powerCut(remains) {
      machine.powerCut(remains);
      bootWithFakeStorage(host, machine);
    },
    violations: () => [
      ...machine.violations,
      ...untouched.filter(({ writes }) => writes > 0).map(({ serial }) => `disk ${serial} was written`),
    ],
    state: () =>
      normalizeStorageIds(
        JSON.stringify(
          {
            visible: machine.visible(),
            mounts: machine.mounts.map(({ point, device }) => `${point} ${device.filesystem?.label}`).toSorted(),
            kept: host.paths("/var/lib/corium/etc").map((path) => [path, host.text(path)]),
            open: journal.intents().filter(({ closedAtMs }) => closedAtMs === undefined).length,
            owned: owned.map(({ name, uuid, filesystemUuid }) => [name, uuid, filesystemUuid]),
          },
          null,
          1,
        ),
      ),
    promises: () =>
      journal.intents().flatMap(({ stepId, step }) => {
        const { uuid } = step as { readonly uuid?: string };
        return uuid === undefined ? [] : [`${stepId} ${uuid}`];
      }),
    fingerprint: () =>
      JSON.stringify([machine.contents(), host.paths("/var/lib/corium"), host.paths("/etc"), journal.intents(), owned]),
  };
}

const disableToolFlushes = (machine: SimulatedBlockLayer): void => void (machine.isLazy = true);

test("reaches the same end state and writes no other disk after a power loss, process crash or failed call at any point", async () => {
  const { calls, deaths, flaws } = await runAtEveryCrashPoint((onCall) => createSubject({}, onCall));
  expect(flaws.slice(0, 5)).toEqual([]);
  expect(calls).toBeGreaterThan(200);
  expect(deaths).toBeGreaterThan(200);
}, 600_000);

test("reaches the same end state with tools that do not flush their own writes", async () => {
  const { flaws } = await runAtEveryCrashPoint((onCall) => createSubject({ machine: disableToolFlushes }, onCall), {
    ways: POWER_LOSS_MODES,
  });
  expect(flaws.slice(0, 5)).toEqual([]);
}, 600_000);

describe("negative controls: the check detects", () => {
  const controls: Readonly<Record<string, Sabotage & { readonly finds: RegExp }>> = {
    "a journal that forgets its intents": {
      journal: { open: () => undefined },
      finds: /contains data: (xfs|ext4|linux_raid)/,
    },
    "disks that ignore flushes": {
      machine: ({ disks }) => disks.forEach((disk) => (disk.isLying = true)),
      finds: /it is not as without/,
    },
    "tools that do not flush, with a sync that does nothing": {
      machine: disableToolFlushes,
      programs: { sync: () => "" },
      finds: /it is not as without/,
    },
  };
  test.each(Object.entries(controls))(
    "%s",
    async (_, { finds, ...sabotage }) => {
      const { flaws } = await runAtEveryCrashPoint((onCall) => createSubject(sabotage, onCall), {
        ways: POWER_LOSS_MODES,
        isControl: true,
      });
      expect(flaws[0]?.problem).toMatch(finds);
    },
    600_000,
  );
});
