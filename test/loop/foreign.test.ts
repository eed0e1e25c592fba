/**
 * Tests every kind of foreign data on a real block device. The real tools must detect it, the plan must refuse it by
 * name without `wipe`, and a wipe must leave the disk blank. A neighboring disk that the document does not name must
 * stay unchanged.
 */
// budget: 400 s
import { spawnSync } from "node:child_process";
import { closeSync, constants, openSync } from "node:fs";
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { DiskWipeStep } from "../../disks/model.ts";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { createRealHost } from "../../lib/host/real.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { StepContext } from "../../lib/core/step.ts";
import type { StoragePlan } from "../../provision/storage/plan.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import { createSequentialUuidGenerator, makeDiskSpec, makeStorageDocument } from "../machines/machines.ts";
import { diskContentFixtures } from "./contents.ts";
import type { LoopDevice } from "./loop-device.ts";
import { attachLoopDevice, runOrThrow, loopTestSkipReason } from "./loop-device.ts";
import { readInventoryOfLoopPaths } from "./own-inventory.ts";
import { unwrap } from "../support/unwrap.ts";

const reason = loopTestSkipReason("sfdisk", "partx", "mkfs.ext4", "mdadm");
if (reason !== undefined) process.stderr.write(`skipped test/loop: ${reason}\n`);

// Real tools on real devices are slow on a busy machine, which says nothing about the code.
setDefaultTimeout(120_000);

const MIB = 1024 * 1024;
const real = createRealHost();
// Skip sleeps, because nothing else is using these devices.
const host: Host = { ...real, clock: { ...real.clock, sleep: async () => {} } };
const context: StepContext = { host, secrets: new Map(), report: () => {} };
const attached: LoopDevice[] = [];
afterEach(() => {
  for (const device of attached.splice(0)) device.detach();
});

/** Loop devices have no serial number, so their path is used instead. */
async function inventory(): Promise<DiskInventory> {
  const paths = attached.map((device) => device.path);
  const read = unwrap(await readInventoryOfLoopPaths(host, { mode: "disk" }, paths));
  const disks = read.disks.map((each): Disk => ({ ...each, identity: { ...each.identity, serial: each.path } }));
  return { ...read, disks };
}

const plan = (machine: DiskInventory, device: LoopDevice, wipe: boolean): StoragePlan =>
  planStorage({
    document: makeStorageDocument({ disks: [makeDiskSpec({ device: device.path, wipe })] }),
    inventory: machine,
    owned: [],
    intents: [],
    uuid: createSequentialUuidGenerator(),
  });

const errors = (result: StoragePlan) => result.findings.filter((each) => each.severity === "error");

describe.skipIf(reason !== undefined)(
  "a disk that holds data is refused for what is on it, and blank after a wipe",
  () => {
    for (const [what, content] of Object.entries(diskContentFixtures)) {
      const { types, sizeMib = 24, needs = [], make } = content;
      const missing = needs.filter((tool) => Bun.which(tool) === null);
      if (missing.length > 0) process.stderr.write(`skipped ${what}: needs ${missing.join(", ")}\n`);

      test.skipIf(missing.length > 0)(what, async () => {
        const device = attachLoopDevice(sizeMib);
        const bystander = attachLoopDevice(16);
        attached.push(device, bystander);
        runOrThrow("mkfs.ext4", "-q", "-F", "-L", "bystander", bystander.path);
        const untouched = bystander.digest();
        make(device, sizeMib * MIB);
        const before = device.digest();

        const machine = await inventory();
        const [refusal, ...more] = errors(plan(machine, device, false));
        expect(more).toEqual([]);
        expect(refusal).toMatchObject({ code: "holds-data", path: "disks[0].device" });
        for (const type of types) expect(refusal?.message).toMatch(new RegExp(`(: |, )${type} `));
        expect(refusal?.message.length).toBeLessThan(600);
        expect(device.digest()).toBe(before);

        const consented = plan(machine, device, true);
        expect(errors(consented)).toEqual([]);
        const step = consented.steps[0] as DiskWipeStep;
        expect(step).toMatchObject({ kind: "disk:wipe", device: { path: device.path } });
        // Drop the identity, because the real device does not have the fake serial number.
        const bare = { ...step, device: { path: device.path } };
        const executor = diskStepExecutors["disk:wipe"];
        expect(unwrap(await executor.check(bare, context))).toBe("todo");
        expect(device.digest()).toBe(before);
        unwrap(await executor.run(bare, context));
        expect(unwrap(await executor.check(bare, context))).toBe("done");

        expect(runOrThrow("wipefs", device.path)).toBe("");
        expect(spawnSync("blkid", ["-p", device.path]).status).toBe(2);
        const after = await inventory();
        expect(after.disks.find((each) => each.path === device.path)).toMatchObject({ signatures: [], partitions: [] });
        expect(plan(after, device, false).steps.map((each) => each.kind)).toEqual(["disk:filesystem", "disk:mount"]);
        expect(bystander.digest()).toBe(untouched);
      });
    }
  },
);

describe.skipIf(reason !== undefined)("a disk that another process has open", () => {
  const bareStep = ({ path }: LoopDevice): DiskWipeStep => ({
    kind: "disk:wipe",
    id: "disk:x:wipe",
    title: "wipe",
    device: { path },
    destroys: [],
  });
  // Opens the device exclusively, as a partitioning tool or a udev probe does.
  const hold = ({ path }: LoopDevice): number => openSync(path, constants.O_RDONLY | constants.O_EXCL);

  test("is wiped once a background probe releases it", async () => {
    const device = attachLoopDevice(24);
    attached.push(device);
    runOrThrow("mkfs.ext4", "-q", "-F", device.path);
    const file = hold(device);
    let waits = 0;
    const sleep = async (): Promise<void> => {
      if ((waits += 1) === 2) closeSync(file);
    };
    const waiting = { ...context, host: { ...real, clock: { ...real.clock, sleep } } };
    unwrap(await diskStepExecutors["disk:wipe"].run(bareStep(device), waiting));
    expect(waits).toBe(2);
    expect(runOrThrow("wipefs", device.path)).toBe("");
  });

  test("is left unchanged, and the wipe fails, if it stays open", async () => {
    const device = attachLoopDevice(24);
    attached.push(device);
    runOrThrow("mkfs.ext4", "-q", "-F", device.path);
    const before = device.digest();
    const file = hold(device);
    try {
      expect(await diskStepExecutors["disk:wipe"].run(bareStep(device), context)).toMatchObject({
        ok: false,
        error: { code: "wipe-failed", hint: "the device is still in use, so wipefs did not erase it" },
      });
    } finally {
      closeSync(file);
    }
    expect(device.digest()).toBe(before);
  });
});
