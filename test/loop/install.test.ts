/**
 * Tests installation onto real block devices with the real tools, including interrupting it at any program call and
 * resuming.
 */
// budget: 900 s
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { decodeBootEnv } from "../../boot/bootenv.ts";
import { readEspBootEnv, withMountedEsp, writeEspBootEnv } from "../../boot/esp.ts";
import { syncBootloader, isBootloaderInSync } from "../../boot/mirror/loader.ts";
import type { MirrorDisk } from "../../boot/mirror/model.ts";
import { deriveSecondDiskId } from "../../boot/uuids.ts";
import { getDiskInstallState } from "../../provision/install/ownership.ts";
import { openState } from "../../state/open.ts";
import {
  attachBlankInstallDisk,
  simulateReboot,
  detachInstallDisks,
  installDocumentFor,
  removeFakeBootMedia,
  formatInstallError,
  createLoopHost,
  installOnLoopDevices,
  readLoopInventory,
  SimulatedPowerLoss,
  createScratchDirectory,
  createFakeBootMedia,
  fakeMediaDirectory,
  MIB,
  readMbrActiveFlags,
  readSectorsWritten,
  readPartitionTable,
} from "./install-rig.ts";
import type { LoopDevice } from "./loop-device.ts";
import { runOrThrow, loopTestSkipReason } from "./loop-device.ts";

const reason = loopTestSkipReason("mkfs.ext4", "mkfs.vfat", "sfdisk", "partx", "cmp", "mount", "mcopy");
if (reason !== undefined) process.stderr.write(`skipped test/loop: ${reason}\n`);

beforeAll(createFakeBootMedia);
afterAll(removeFakeBootMedia);
afterEach(detachInstallDisks);

const nodesOf = (device: LoopDevice): readonly string[] => readPartitionTable(device).map(({ node }) => node);

/** Checks the bootloader files on a disk's ESP and returns the installation ID in its boot environment. */
function checkBootloader(device: LoopDevice): string {
  expect(readMbrActiveFlags(device)).toEqual([0, 0x80]);
  const scratch = createScratchDirectory();
  runOrThrow("mcopy", "-s", "-n", "-i", nodesOf(device)[1] ?? "", "::/*", `${scratch}/`);
  const env = decodeBootEnv(readFileSync(join(scratch, "corium/env")));
  expect(env.ok && env.value).toMatchObject({ good: "A", state: { A: "good", B: "void" } });
  const id = env.ok ? env.value.id : "";
  expect(readFileSync(join(scratch, "EFI/BOOT/BOOTX64.EFI"), "utf8")).toBe("shimx64.efi");
  expect(readFileSync(join(scratch, "corium/id.cfg"), "utf8")).toBe(`set installation=${id}\n`);
  for (const name of readdirSync(scratch)) rmSync(join(scratch, name), { recursive: true });
  return id;
}

async function checkInstallation(...devices: readonly LoopDevice[]): Promise<void> {
  const inventory = await readLoopInventory(devices);
  const disks = inventory.ok ? inventory.value.disks : [];
  expect(disks.map(getDiskInstallState)).toEqual(devices.map(() => "installed"));
  const [first] = devices;
  if (first === undefined) throw new Error("no disk");
  const part = (number: number): string => nodesOf(first)[number - 1] ?? "";
  const mountPoint = createScratchDirectory();
  const mounted = (number: number, verify: () => void): void => {
    runOrThrow("mount", "-o", "ro", part(number), mountPoint);
    try {
      verify();
    } finally {
      runOrThrow("umount", mountPoint);
    }
  };
  runOrThrow("cmp", "-n", String(4 * MIB), join(fakeMediaDirectory, "root.img"), part(5));
  const ids = devices.map(checkBootloader);
  expect(new Set(ids).size).toBe(1);
  mounted(3, () => expect(readFileSync(join(mountPoint, "slot.env"), "utf8")).toContain("args=console=ttyS0\n"));
  mounted(7, () => {
    expect(readFileSync(join(mountPoint, "etc/corium/config.yaml"), "utf8")).toBe(installDocumentFor(devices));
    expect(readFileSync(join(mountPoint, "api/server.pem"), "utf8")).toBe("identity");
  });
  // Mount read-write, because opening a WAL database writes files beside it.
  runOrThrow("mount", part(7), mountPoint);
  try {
    const opened = openState({ database: join(mountPoint, "corium.db"), marker: join(mountPoint, "bootstrapped") });
    expect(opened.ok && opened.value.claim.get()?.fingerprint).toBe("SHA256:x");
    expect(opened.ok && opened.value.operations.list().map(({ phase }) => phase)).toEqual(["succeeded"]);
    if (opened.ok) opened.value.close();
  } finally {
    runOrThrow("umount", mountPoint);
  }
  for (const number of [3, 7, 8]) runOrThrow("e2fsck", "-fn", part(number));
}

/**
 * Interrupts an installation after every `stride` program calls and checks that it resumes. A prime stride hits
 * repeated runs of a tool at different points.
 */
async function interruptAndResume(
  make: () => readonly LoopDevice[],
  stride: number,
  isAtStepEnds = false,
): Promise<void> {
  const { calls: total, stepEnds, plan } = await installOnLoopDevices(make());
  detachInstallDisks();
  expect(total).toBeGreaterThan(60);
  expect(stepEnds).toHaveLength(plan.steps.length);
  const between = Array.from({ length: Math.ceil((total - 1) / stride) }, (_, at) => 1 + at * stride);
  const interruptPoints = new Set([...between, ...(isAtStepEnds ? stepEnds : [])]);
  for (const dieAt of [...interruptPoints].filter((at) => at < total).toSorted((a, b) => a - b)) {
    const devices = make();
    await expect(installOnLoopDevices(devices, dieAt)).rejects.toBeInstanceOf(SimulatedPowerLoss);
    simulateReboot(devices);
    const run = await installOnLoopDevices(devices);
    const [finding] = run.plan.findings;
    if (finding?.code === "installed") {
      // The final step completed on at least the first disk, so the system boots and there is nothing to resume.
      expect(dieAt).toBeGreaterThan(total - 12 * devices.length);
      for (const device of devices) checkBootloader(device);
      break;
    }
    expect({ dieAt, findings: run.plan.findings.filter(({ severity }) => severity === "error") }).toEqual({
      dieAt,
      findings: [],
    });
    expect({ dieAt, error: formatInstallError(run) }).toEqual({ dieAt, error: "" });
    await checkInstallation(...devices);
    detachInstallDisks();
  }
}

describe.skipIf(reason !== undefined)("installing to a disk [needs root, loop devices]", () => {
  test("writes a complete system, and a second run changes nothing", async () => {
    const device = attachBlankInstallDisk();
    const run = await installOnLoopDevices([device]);
    expect(formatInstallError(run)).toBe("");
    await checkInstallation(device);
    const before = readSectorsWritten(device);
    const again = await installOnLoopDevices([device]);
    expect(again.plan.findings.map(({ code }) => code)).toEqual(["installed"]);
    expect(readSectorsWritten(device)).toBe(before);
  }, 120_000);

  test("a disk with sectors of 4096 bytes gets its own table and a FAT of that sector size", async () => {
    const device = attachBlankInstallDisk(4096);
    expect(formatInstallError(await installOnLoopDevices([device]))).toBe("");
    await checkInstallation(device);
    const esp = nodesOf(device)[1] ?? "";
    expect(runOrThrow("blkid", "-p", "-s", "BLOCK_SIZE", "-o", "value", esp)).toBe("4096");
  }, 120_000);

  test("resumes after a power loss at any program call, without asking for consent again", async () => {
    await interruptAndResume(() => [attachBlankInstallDisk()], 11);
  }, 300_000);
});

describe.skipIf(reason !== undefined)("installing to two disks [needs root, loop devices]", () => {
  test("both get the same layout with distinct UUIDs, the same boot code and the same ESP", async () => {
    const [first, second] = [attachBlankInstallDisk(), attachBlankInstallDisk()];
    expect(formatInstallError(await installOnLoopDevices([first, second]))).toBe("");
    await checkInstallation(first, second);
    const partitionLayout = (device: LoopDevice): string =>
      runOrThrow("sfdisk", "--dump", device.path)
        .split("\n")
        .flatMap((line) => /: (start=.*?), uuid/.exec(line)?.[1] ?? [])
        .join("\n");
    expect(partitionLayout(first).split("\n")).toHaveLength(8);
    expect(partitionLayout(first)).toBe(partitionLayout(second));
    const bare = (device: LoopDevice): string =>
      (readPartitionTable(device)[0]?.uuid ?? "").replaceAll("-", "").toLowerCase();
    expect(bare(second)).toBe(deriveSecondDiskId(bare(first)));
    runOrThrow("cmp", "-n", "440", first.path, second.path);
    runOrThrow("cmp", nodesOf(first)[0] ?? "", nodesOf(second)[0] ?? "");
    // The fake md writes only to the first disk, so the second has only its bootloader partitions written.
    expect(runOrThrow("cmp", "-n", String(MIB), nodesOf(second)[4] ?? "", "/dev/zero")).toBe("");
  }, 120_000);

  test("mounts the ESP in a private directory, so parallel test files do not collide in /run", async () => {
    const device = attachBlankInstallDisk();
    expect(formatInstallError(await installOnLoopDevices([device]))).toBe("");
    const { host } = createLoopHost([device]);
    const envPath = await withMountedEsp(host, nodesOf(device)[1] ?? "", "ro", (at) =>
      host.files.realpath(`${at}/corium/env`),
    );
    expect(envPath.ok && envPath.value).toStartWith(dirname(fakeMediaDirectory));
  }, 120_000);

  test("copies the bootloader from one to the other file by file, and only where it differs", async () => {
    const [first, second] = [attachBlankInstallDisk(), attachBlankInstallDisk()];
    expect(formatInstallError(await installOnLoopDevices([first, second]))).toBe("");
    const { host } = createLoopHost([first, second]);
    const asMirror = (device: LoopDevice): MirrorDisk => ({
      path: device.path,
      partitions: new Map(nodesOf(device).map((node, at) => [at + 1, node])),
      espPartUuid: (readPartitionTable(device)[1]?.uuid ?? "").toLowerCase(),
      sectorBytes: 512,
      isInSync: true,
      missingRoles: [],
    });
    const [from, to] = [asMirror(first), asMirror(second)];
    expect(await syncBootloader(host, from, to)).toEqual({ ok: true, value: false });
    // Give the first disk a newer environment, and blank the boot areas of the second.
    const esp = nodesOf(first)[1] ?? "";
    const env = await readEspBootEnv(host, esp);
    if (!env.ok) throw new Error(env.error.message);
    const written = await writeEspBootEnv(host, esp, { ...env.value, generation: env.value.generation + 1 });
    expect(written.ok).toBe(true);
    runOrThrow("dd", "if=/dev/zero", `of=${second.path}`, "bs=440", "count=1", "conv=notrunc,fsync", "status=none");
    for (const at of [0, 1])
      runOrThrow(
        "dd",
        "if=/dev/zero",
        `of=${nodesOf(second)[at] ?? ""}`,
        "bs=1M",
        "count=1",
        "conv=notrunc,fsync",
        "status=none",
      );
    expect(await isBootloaderInSync(host, from, to)).toBe(false);
    expect(await syncBootloader(host, from, to)).toEqual({ ok: true, value: true });
    expect(await isBootloaderInSync(host, from, to)).toBe(true);
    expect(checkBootloader(second)).toBe(checkBootloader(first));
    const copied = await readEspBootEnv(host, nodesOf(second)[1] ?? "");
    expect(copied.ok && copied.value.generation).toBe(env.value.generation + 1);
    runOrThrow("cmp", "-n", "440", first.path, second.path);
    runOrThrow("cmp", nodesOf(first)[0] ?? "", nodesOf(second)[0] ?? "");
    // The copy keeps its own volume ID, which is derived from its partition UUID.
    expect(
      runOrThrow("blkid", "-p", "-s", "UUID", "-o", "value", nodesOf(second)[1] ?? "")
        .replace("-", "")
        .toLowerCase(),
    ).toBe(to.espPartUuid.slice(0, 8));
  }, 120_000);

  // test/crash/install.test.ts does not cover arrays, so this test also interrupts at the end of each step.
  test("resumes on both disks after a power loss at any program call or step, without asking for consent again", async () => {
    await interruptAndResume(() => [attachBlankInstallDisk(), attachBlankInstallDisk()], 37, true);
  }, 800_000);
});
