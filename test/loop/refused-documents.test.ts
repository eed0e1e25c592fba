/**
 * Tests that overly broad documents are refused, from their text down to the bytes on a disk. The disk and the tools
 * that read and erase it are real; the rest of the machine and the cluster are fakes.
 */
import { afterAll, afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { createInstallExecutors } from "../../provision/install/run-steps.ts";
import type { BootstrapServices } from "../../supervisor/first-boot/bootstrap-services.ts";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import {
  createFakeBootstrapServices,
  readFakeBootstrapStatus,
  type FirstBootMachine,
  createFirstBootMachine,
} from "../support/first-boot.ts";
import { removeFakeBootMedia, createLoopHost, readLoopInventory, INSTALL_DISK_SIZE_MIB } from "./install-rig.ts";
import { attachLoopDevice, type LoopDevice, runOrThrow, loopTestSkipReason } from "./loop-device.ts";

const reason = loopTestSkipReason("mkfs.ext4", "sfdisk", "partx", "tar");
if (reason !== undefined) process.stderr.write(`skipped test/loop/refused-documents: ${reason}\n`);

// Real tools on real devices are slow on a busy machine, which says nothing about the code.
setDefaultTimeout(120_000);

const attached: LoopDevice[] = [];
afterEach(() => {
  for (const device of attached.splice(0)) device.detach();
});
afterAll(removeFakeBootMedia);

function usedDisk(sizeMib: number): LoopDevice {
  const device = attachLoopDevice(sizeMib);
  attached.push(device);
  runOrThrow("mkfs.ext4", "-q", "-F", "-L", "photos", device.path, "32M");
  return device;
}

/**
 * Hashes the disk's bytes and their positions with SHA-256. tar skips the holes, which make up gigabytes of a system
 * disk.
 */
function digest({ path, file }: LoopDevice): string {
  runOrThrow("sync", path);
  const packed = Bun.spawnSync(["tar", "--sparse", "--format=gnu", "--mtime=@0", "-cf", "-", file]);
  expect(packed.exitCode).toBe(0);
  return Bun.SHA256.hash(packed.stdout, "hex");
}

/** Returns the wipe executor, bound to a host that runs the real tools. */
function realWipe(host: Host): (typeof diskStepExecutors)["disk:wipe"] {
  const wipe = diskStepExecutors["disk:wipe"];
  return {
    ...wipe,
    check: (step, context) => wipe.check(step, { ...context, host }),
    run: (step, context) => wipe.run(step, { ...context, host }),
  };
}

async function boot(
  machine: FirstBootMachine,
  device: LoopDevice,
  more: Partial<BootstrapServices> = {},
): Promise<string> {
  const wipe = { "disk:wipe": realWipe(createLoopHost([device]).host) };
  const usual = createFakeBootstrapServices(machine, more);
  await runBootstrap({
    ...usual,
    async readInventory() {
      const inventory = await readLoopInventory([device]);
      // The steps after the wipe are simulated on this inventory.
      if (inventory.ok) machine.inventory = inventory.value;
      return inventory;
    },
    executors: (ports) => ({ ...usual.executors(ports), ...wipe }),
    openBucket: () => {
      throw new Error("this test has no bucket");
    },
    installExecutors: (carryOver) => {
      const all = createInstallExecutors(carryOver);
      const end = { ...all["install:partition"], check: async () => fail("tool", "the test ends after the wipe") };
      return { ...all, ...wipe, "install:partition": end };
    },
  });
  return readFakeBootstrapStatus(machine)?.error?.join("\n") ?? "";
}

function install(device: LoopDevice, serial: string): Promise<string> {
  const text = `role: single\ninstall:\n  wipe: true\n  disk:\n    minSize: 1GB\n    serial: ${serial}\n`;
  const directory = "/run/corium/medium/corium";
  const files = ["root.img", "vmlinuz", "initrd"].map((name) => [`${directory}/${name}`, "x".repeat(8192)] as const);
  return boot(createFirstBootMachine(text, Object.fromEntries(files)), device, {
    boot: { mode: "live", rootHash: "a".repeat(64), image: { directory, hashOffsetBytes: 4096 } },
  });
}

const controller = (more: string, selector = "serial: LOOP"): FirstBootMachine =>
  createFirstBootMachine(
    `role: controller\ndisks: [{name: data, device: {${selector}}, wipe: true, mountPoint: /srv/data}]\n${more}`,
  );
const ENDPOINT = "cluster: {endpoint: 192.0.2.9}\n";

describe.skipIf(reason !== undefined)("a disk with foreign data and wipe: true", () => {
  test("is not erased for an empty serial in install.disk, but is for its own serial", async () => {
    const device = usedDisk(INSTALL_DISK_SIZE_MIB);
    const before = digest(device);
    const error = await install(device, "");
    expect(digest(device)).toBe(before);
    expect(error).toContain("install.disk.serial: serial has no value");
    expect(await install(device, "LOOP")).toContain("the test ends after the wipe");
    expect(runOrThrow("wipefs", device.path)).toBe("");
  });

  test.each([
    ["an unset serial of a data disk", "", "minSize: 1MB, serial: ", "serial has no value"],
    ["a join with an unset token", "join:\n  token:\n", undefined, "join has no token"],
    ["join: {}", "join: {}\n", undefined, "join has no token"],
    ["a join whose lines are comments", "join:\n  # paste it here\n", undefined, "join has no token"],
    ["a founding controller whose cluster already exists", ENDPOINT, undefined, "this cluster already exists"],
  ])("%s is refused, and the disk is unchanged", async (_, more, selector, expected) => {
    const device = usedDisk(64);
    const before = digest(device);
    const machine = controller(more, selector);
    machine.host.setHttp(async ({ url }) =>
      ok({ status: 401, body: Buffer.from('{"kind": "Status", "code": 401}'), url }),
    );
    const error = await boot(machine, device);
    expect(digest(device)).toBe(before);
    expect(error).toContain(expected);
    expect(machine.host.text("/etc/k0s/k0s.yaml")).toBeUndefined();
  });

  test("is erased for a founding controller if nothing responds at its endpoint", async () => {
    const device = usedDisk(64);
    const machine = controller(ENDPOINT);
    machine.host.setHttp(async () => fail("refused", "nobody listens"));
    expect(await boot(machine, device)).toBe("");
    expect(runOrThrow("wipefs", device.path)).toBe("");
    expect(machine.host.text("/etc/k0s/k0s.yaml")).toContain("192.0.2.9");
  });
});
