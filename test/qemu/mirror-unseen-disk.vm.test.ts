// budget: 1500 s
/**
 * Tests a mirrored system with a disk that the firmware reads but Linux does not see. That disk is on NVMe, and a kernel
 * argument keeps its driver from loading. The disks are written offline, which saves an installation.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { randomBytes, randomUUID } from "node:crypto";
import { closeSync, mkdtempSync, openSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type BootEnv, createInitialBootEnv, encodeBootEnv } from "../../boot/bootenv.ts";
import { partitionNumberForRole } from "../../boot/mirror/parse.ts";
import { deriveSystemArrayUuid, getSystemArrayName, MIRRORED_PARTITION_ROLES } from "../../boot/uuids.ts";
import { buildInstalledDiskImage } from "../../iso/build/disk.ts";
import { DISABLE_ASLR_ARGUMENT, type VmOptions } from "../../sandbox/qemu/options.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { runHostTool } from "./harness/disk.ts";
import { getTestImage, readTestImageMetadata } from "./harness/image.ts";
import { buildMdSuperblock, mdSuperblockOffset } from "./harness/md-superblock.ts";

const BOOT_MS = 500_000;
setDefaultTimeout(2 * BOOT_MS);

const INSTALLATION = "1".repeat(32);
const image = await getTestImage();
const metadata = readTestImageMetadata(image);
const directory = mkdtempSync(join(tmpdir(), "corium-mirror-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Writes both disks, and returns their paths. */
async function writeMirror(environment = (fresh: BootEnv): BootEnv => fresh): Promise<readonly [string, string]> {
  const disks = [join(directory, "first"), join(directory, "second")] as const;
  const [first, second] = disks;
  const file = (name: string): string => join(image.pxe, name);
  buildInstalledDiskImage(first, {
    ...metadata,
    files: { vmlinuz: file("vmlinuz"), initrd: file("initrd"), root: file("root.squashfs") },
    // The kernel prints its command line only at this log level.
    args: `module_blacklist=nvme loglevel=6 ${DISABLE_ASLR_ARGUMENT}`,
    sizeBytes: 6 * 1024 ** 3,
    installation: INSTALLATION,
    work: join(directory, "work"),
    slotB: metadata,
    environment,
  });
  const table = [...(await runHostTool(["sfdisk", "--dump", first])).matchAll(/start= *(\d+), size= *(\d+)/g)];
  const partitions = table.map(([, start, size]) => ({ start: Number(start) * 512, deviceBytes: Number(size) * 512 }));
  // A filesystem must end before the array's superblock.
  for (const { start, deviceBytes } of partitions.slice(6))
    await runHostTool(["mkfs.ext4", "-q", "-F", "-E", `offset=${start}`, first, `${deviceBytes / 1024 - 1024}k`]);
  await runHostTool(["cp", "--sparse=always", first, second]);
  for (const index of partitions.keys())
    await runHostTool(["sfdisk", "--no-tell-kernel", "--part-uuid", second, String(index + 1), randomUUID()]);
  for (const [half, disk] of disks.entries()) {
    const handle = openSync(disk, "r+");
    for (const role of MIRRORED_PARTITION_ROLES) {
      const { start = 0, deviceBytes = 0 } = partitions[partitionNumberForRole(role) - 1] ?? {};
      const setUuid = Buffer.from(deriveSystemArrayUuid(INSTALLATION, role).replaceAll(":", ""), "hex");
      const array = { name: `any:${getSystemArrayName(role)}`, level: 1, members: 2, setUuid, version: "1.0" } as const;
      const member = { ...array, role: half, deviceUuid: randomBytes(16), deviceBytes };
      const block = buildMdSuperblock(member);
      writeSync(handle, block, 0, block.length, start + mdSuperblockOffset(member));
    }
    closeSync(handle);
  }
  return disks;
}

const describeMachine = (unseen: string, seen: string): VmOptions => ({
  name: "mirror-unseen",
  memoryMiB: 1024,
  disks: [
    { serial: "unseen", path: unseen, bus: "nvme", bootIndex: 0 },
    { serial: "seen", path: seen, bootIndex: 1 },
  ],
});

const readCmdline = (machine: VmOptions): Promise<string> =>
  withVm(machine, async (vm) => (await vm.console.expect(/Kernel command line: .*norandmaps/, BOOT_MS))[0]);

test("boots from the other disk, which GRUB chooses from then on", async () => {
  const [first, second] = await writeMirror();
  const esp = (await runHostTool(["sfdisk", "--part-uuid", second, "2"])).trim().toLowerCase();
  await withVm(describeMachine(first, second), async ({ console, shell }) => {
    await console.expect(/waiting up to 180 seconds for the system disk/, BOOT_MS);
    await console.expect(/booting from its mirror \/dev\/vda5/, BOOT_MS);
    await shell.waitReady(BOOT_MS);
    const facts: unknown = JSON.parse(await shell.must("cat /run/corium/boot.json"));
    expect(facts).toMatchObject({ isMirrored: true, partUuids: { esp } });
    expect(facts).not.toHaveProperty("problems");
    await shell.must(`until corium bootstate show | grep '"generation":100000002'; do sleep 10; done`, BOOT_MS);
  });
  const cmdline = await readCmdline(describeMachine(first, second));
  expect(cmdline).toContain(` corium.part.esp=${esp} `);
  expect(cmdline).not.toContain("corium.part.twin");
});

test("offers no fallback to a disk with an older boot environment", async () => {
  const [first, second] = await writeMirror();
  const fresh = createInitialBootEnv(INSTALLATION);
  const file = join(directory, "env");
  writeFileSync(file, encodeBootEnv({ ...fresh, generation: fresh.generation + 1 }));
  const espSector = /first2 : start= *(\d+)/.exec(await runHostTool(["sfdisk", "--dump", first]))?.[1];
  await runHostTool(["mcopy", "-o", "-i", `${first}@@${Number(espSector) * 512}`, file, "::corium/env"]);
  expect(await readCmdline(describeMachine(first, second))).not.toContain("corium.part.twin");
});

test("offers no fallback in a trial boot", async () => {
  const disks = await writeMirror((fresh) => ({ ...fresh, try: "B", state: { A: "good", B: "good" } }));
  const cmdline = await readCmdline(describeMachine(...disks));
  expect(cmdline).toContain(" corium.slot=B ");
  expect(cmdline).not.toContain("corium.part.twin");
});
