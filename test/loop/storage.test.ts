/**
 * Tests the steps in disks/ on real block devices with the real tools. Arrays need md in the kernel, so VM tests cover
 * them.
 */
import { spawn, spawnSync } from "node:child_process";
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { buildMkfsCommands, setFilesystemLabelArgv, mkfsArgv } from "../../disks/argv.ts";
import { buildFilesystemLabel } from "../../disks/label.ts";
import type { DiskFilesystemStep, DiskWipeStep } from "../../disks/model.ts";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { createRealHost } from "../../lib/host/real.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import type { StepBase, StepContext, StepExecutor } from "../../lib/core/step.ts";
import { planStorage } from "../../provision/storage/plan.ts";
import { createSequentialUuidGenerator, makeDiskSpec, makeStorageDocument } from "../machines/machines.ts";
import type { LoopDevice } from "./loop-device.ts";
import { attachLoopDevice, runOrThrow, loopTestSkipReason } from "./loop-device.ts";
import { readInventoryOfLoopPaths } from "./own-inventory.ts";
import { unwrap } from "../support/unwrap.ts";

const reason = loopTestSkipReason(
  "mkfs.ext4",
  "tune2fs",
  "e2fsck",
  "mkfs.xfs",
  "xfs_admin",
  "xfs_repair",
  "sfdisk",
  "mdadm",
);
if (reason !== undefined) process.stderr.write(`skipped test/loop: ${reason}\n`);

// Real tools on real devices are slow on a busy machine, which says nothing about the code.
setDefaultTimeout(120_000);

const host = createRealHost();
const context: StepContext = { host, secrets: new Map(), report: () => {} };
const attached: LoopDevice[] = [];

afterEach(() => {
  for (const device of attached.splice(0)) device.detach();
});

function disk(sizeMib = 64): LoopDevice {
  const device = attachLoopDevice(sizeMib);
  attached.push(device);
  return device;
}

const bound = <S extends StepBase>(executor: StepExecutor<S>, step: S) => ({
  check: async () => unwrap(await executor.check(step, context)),
  run: async () => unwrap(await executor.run(step, context)),
});

/** Loop devices have no serial number or links, so their path and size identify them. */
async function inventory(devices: readonly LoopDevice[]): Promise<DiskInventory> {
  const paths = devices.map((device) => device.path);
  const read = unwrap(await readInventoryOfLoopPaths(host, { mode: "disk" }, paths));
  const disks = read.disks.map((each): Disk => ({ ...each, identity: { ...each.identity, serial: each.path } }));
  return { ...read, disks };
}

const wipeStep = (device: LoopDevice): DiskWipeStep => ({
  kind: "disk:wipe",
  id: "disk:x:wipe",
  title: "wipe",
  device: { path: device.path },
  destroys: [],
});

const filesystemStep = (device: LoopDevice, filesystem: "ext4" | "xfs"): DiskFilesystemStep => ({
  kind: "disk:filesystem",
  id: "disk:x:filesystem",
  title: "mkfs",
  device: { path: device.path },
  filesystem,
  uuid: "11111111-2222-4333-8444-555555555555",
  label: buildFilesystemLabel("x", filesystem),
  destroys: [],
});

const isClean = (device: LoopDevice, filesystem: "ext4" | "xfs"): boolean =>
  spawnSync(
    filesystem === "ext4" ? "e2fsck" : "xfs_repair",
    filesystem === "ext4" ? ["-fn", device.path] : ["-n", device.path],
  ).status === 0;

/** Starts a program and kills it after `afterMs`, to simulate a power loss. Returns true if it was still running. */
async function runAndKill(argv: readonly string[], afterMs: number): Promise<boolean> {
  const [program = "", ...rest] = argv;
  const child = spawn(program, rest, {
    stdio: "ignore",
    env: { ...process.env, PATH: `${process.env["PATH"]}:/usr/sbin:/sbin` },
  });
  const timer = setTimeout(() => child.kill("SIGKILL"), afterMs);
  const signal = await new Promise((resolve) => child.on("exit", (_code, how) => resolve(how)));
  clearTimeout(timer);
  return signal === "SIGKILL";
}

describe.skipIf(reason !== undefined)("disk:filesystem on a loop device", () => {
  for (const filesystem of ["ext4", "xfs"] as const) {
    const sizeMib = filesystem === "ext4" ? 64 : 512;

    test(`${filesystem}: creates a clean filesystem with the planned UUID and label`, async () => {
      const device = disk(sizeMib);
      const step = filesystemStep(device, filesystem);
      const { check, run } = bound(diskStepExecutors["disk:filesystem"], step);
      expect(await check()).toBe("todo");
      await run();
      expect(await check()).toBe("done");
      expect(isClean(device, filesystem)).toBe(true);
      expect(runOrThrow("blkid", "-p", "-s", "UUID", "-s", "LABEL", "-o", "export", device.path)).toContain(
        `LABEL=corium-x\nUUID=${step.uuid}`,
      );
    });

    test(`${filesystem}: recreates the filesystem after a power loss between mkfs and the label`, async () => {
      const device = disk(sizeMib);
      const step = filesystemStep(device, filesystem);
      const { check, run } = bound(diskStepExecutors["disk:filesystem"], step);
      runOrThrow(...mkfsArgv(step));
      expect(runOrThrow("blkid", "-p", "-s", "UUID", "-o", "value", device.path)).toBe(step.uuid);
      expect(await check()).toBe("todo");
      await run();
      expect(await check()).toBe("done");
    });

    test(`${filesystem}: killed at any moment: never done unless it is clean, and done after it is resumed`, async () => {
      const device = disk(sizeMib);
      const step = filesystemStep(device, filesystem);
      const { check, run } = bound(diskStepExecutors["disk:filesystem"], step);
      // Make mkfs slow enough to interrupt, by writing the journal and inode tables immediately instead of lazily.
      const slow = filesystem === "ext4" ? ["-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard"] : ["-K"];
      const [program = "", ...rest] = mkfsArgv(step);
      let interruptions = 0;
      for (let afterMs = 0; afterMs < 24; afterMs += 3) {
        spawnSync("wipefs", ["-a", device.path]);
        if (await runAndKill([program, ...slow, ...rest], afterMs)) interruptions += 1;
        expect(await check()).toBe("todo");
        await run();
        expect(await check()).toBe("done");
        expect(isClean(device, filesystem)).toBe(true);
      }
      expect(interruptions).toBeGreaterThan(0);
    }, 120_000);

    test(`${filesystem}: the label alone, or the UUID alone, is not done`, async () => {
      const device = disk(sizeMib);
      const step = filesystemStep(device, filesystem);
      const { check } = bound(diskStepExecutors["disk:filesystem"], step);
      const other = { ...step, uuid: "99999999-2222-4333-8444-555555555555" };
      for (const argv of buildMkfsCommands(other)) runOrThrow(...argv);
      expect(await check()).toBe("todo");
      for (const argv of buildMkfsCommands(step)) runOrThrow(...argv);
      expect(await check()).toBe("done");
      runOrThrow(...setFilesystemLabelArgv({ ...step, label: "other" }));
      expect(await check()).toBe("todo");
    });
  }
});

/** The kinds of data a disk may hold, each written by its real tool. */
const contents: Readonly<Record<string, (device: LoopDevice) => void>> = {
  ext4: (device) => void runOrThrow("mkfs.ext4", "-q", "-F", "-L", "photos", device.path),
  "a partition table with a filesystem in it": (device) => partitioned(device),
  "nothing but a backup GPT": (device) => {
    partitioned(device);
    runOrThrow("dd", "if=/dev/zero", `of=${device.path}`, "bs=1M", "count=32", "conv=notrunc,fsync");
    spawnSync("blockdev", ["--rereadpt", device.path]);
  },
  swap: (device) => void runOrThrow("mkswap", device.path),
  "an md 1.0 superblock at the end over ext4": (device) => {
    runOrThrow("mkfs.ext4", "-q", "-F", device.path, "32M");
    writeMd10Superblock(device);
  },
};

function partitioned(device: LoopDevice): void {
  spawnSync("sfdisk", ["--quiet", device.path], { input: "label: gpt\nstart=1MiB, size=20MiB\n" });
  const part = `${device.path}p1`;
  if (spawnSync("test", ["-b", part]).status === 0) runOrThrow("mkfs.ext4", "-q", "-F", "-L", "inner", part);
}

/** Writes an md 1.0 superblock by hand, because mdadm cannot create an array if the kernel has no md. */
function writeMd10Superblock(device: LoopDevice): void {
  const sectors = Number(runOrThrow("blockdev", "--getsz", device.path));
  const offset = ((sectors - 16) & ~7) * 512;
  const sb = new DataView(new ArrayBuffer(256));
  sb.setUint32(0, 0xa92b4efc, true);
  sb.setUint32(4, 1, true);
  for (let at = 16; at < 32; at += 1) sb.setUint8(at, at);
  sb.setBigUint64(144, BigInt(offset / 512), true);
  let sum = 0;
  for (let at = 0; at < 256; at += 4) sum += sb.getUint32(at, true);
  sb.setUint32(216, ((sum & 0xffffffff) + Math.floor(sum / 2 ** 32)) >>> 0, true);
  const written = spawnSync("dd", [`of=${device.path}`, "bs=512", `seek=${offset / 512}`, "conv=notrunc,fsync"], {
    input: new Uint8Array(sb.buffer),
  });
  expect(written.status).toBe(0);
}

describe.skipIf(reason !== undefined)("a disk that holds data, on a loop device", () => {
  for (const [what, make] of Object.entries(contents)) {
    test(`${what}: refused and byte-identical without wipe; blank with it`, async () => {
      const device = disk();
      make(device);
      const before = device.digest();
      const plan = (machine: DiskInventory, wipe: boolean) =>
        planStorage({
          document: makeStorageDocument({ disks: [makeDiskSpec({ device: device.path, wipe })] }),
          inventory: machine,
          owned: [],
          intents: [],
          uuid: createSequentialUuidGenerator(),
        });

      const machine = await inventory([device]);
      const refused = plan(machine, false);
      expect(refused.findings.filter((each) => each.severity === "error").map((each) => each.code)).toEqual([
        "holds-data",
      ]);
      expect(device.digest()).toBe(before);

      expect(plan(machine, true).steps.map((step) => step.kind)).toEqual([
        "disk:wipe",
        "disk:filesystem",
        "disk:mount",
      ]);
      const { check, run } = bound(diskStepExecutors["disk:wipe"], wipeStep(device));
      expect(await check()).toBe("todo");
      expect(device.digest()).toBe(before);
      await run();
      expect(await check()).toBe("done");
      expect((await inventory([device])).disks).toMatchObject([{ signatures: [], partitions: [] }]);
    });
  }

  test("a mounted disk is reported as in use, and a wipe step that runs anyway changes nothing", async () => {
    const device = disk();
    runOrThrow("mkfs.ext4", "-q", "-F", device.path);
    const point = runOrThrow("mktemp", "-d");
    if (spawnSync("mount", ["-o", "ro,noload", device.path, point]).status !== 0) {
      process.stderr.write("skipped: mounting is forbidden here\n");
      return;
    }
    try {
      const before = device.digest();
      const machine = await inventory([device]);
      expect(machine.disks[0]?.users).toContainEqual({ kind: "mount", name: point, isBusy: true });
      const executor = diskStepExecutors["disk:wipe"];
      const quick = { ...context, host: { ...host, clock: { ...host.clock, sleep: async () => {} } } };
      expect(await executor.run(wipeStep(device), quick)).toMatchObject({ ok: false, error: { code: "wipe-failed" } });
      expect(device.digest()).toBe(before);
    } finally {
      runOrThrow("umount", point);
    }
  });

  test("the test inventory contains only the disks it was given", async () => {
    const own = disk();
    disk();
    expect((await inventory([own])).disks.map(({ path }) => path)).toEqual([own.path]);
  });

  test("nothing is written if a step's path now leads to another disk", async () => {
    const device = disk();
    runOrThrow("mkfs.ext4", "-q", "-F", device.path);
    const before = device.digest();
    const step = {
      ...wipeStep(device),
      device: { path: device.path, identity: { serial: "GONE", sizeBytes: 64 << 20 } },
    };
    expect(await diskStepExecutors["disk:wipe"].run(step, context)).toMatchObject({
      ok: false,
      error: { code: "disk-changed" },
    });
    expect(device.digest()).toBe(before);
  });
});
