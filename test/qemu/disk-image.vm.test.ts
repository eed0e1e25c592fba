// budget: 2400 s
/** Boots the disk image of a release as a hypervisor does: on a larger disk, with a NoCloud seed in the CD drive. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { MBR_ACTIVE_ENTRY, MBR_ACTIVE_ENTRY_OFFSET } from "../../boot/loader.ts";
import { writeDiskImages } from "../../iso/build/release/disk-images.ts";
import { readBuiltImage } from "../../iso/build/release/files.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { findFreePort, withVm } from "../../sandbox/qemu/vm.ts";
import { createQcow2Image, runHostTool } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";

const TIMEOUT_MS = 900_000;
const GIB = 1024 ** 3;

const operator = await createTestCctlUser();
afterAll(() => operator.dispose());
const path = (name: string): string => join(operator.directory, name);
writeDiskImages(readBuiltImage(dirname((await getTestImage()).iso)), path("corium"), operator.directory);

async function createMachine(name: string, firmware: "bios" | "ovmf"): Promise<VmOptions> {
  const operatorCA = readFileSync(path("store/operator-ca.pem"), "utf8");
  const corium = { role: "single", node: { name }, api: { enabled: true, operatorCA } };
  mkdirSync(path(name));
  writeFileSync(path(`${name}/user-data`), `#cloud-config\ncorium: ${JSON.stringify(corium)}\n`);
  writeFileSync(path(`${name}/meta-data`), `instance-id: ${name}\n`);
  await runHostTool(["xorriso", "-as", "mkisofs", "-V", "cidata", "-J", "-R", "-o", path(`${name}.iso`), path(name)]);
  const disk = await createQcow2Image(path(`${name}.qcow2`), { backing: path("corium.qcow2"), sizeMiB: 20 * 1024 });
  return {
    name: `disk-image-${name}`,
    firmware,
    memoryMiB: 1536,
    forwards: [7443],
    hostPorts: { 7443: await findFreePort() },
    disks: [{ serial: "system", path: disk, format: "qcow2", bootIndex: 0 }],
    media: [{ path: path(`${name}.iso`) }],
  };
}

/** Waits until the node is in service, and returns its identity and the size of its data filesystem. */
const boot = (name: string, machine: VmOptions) =>
  withVm(machine, async (vm) => {
    const { console, shell } = vm;
    const [, fingerprint = ""] = await console.expect(/^fingerprint: (SHA256:\S{43})/m, TIMEOUT_MS);
    await shell.waitReady(TIMEOUT_MS);
    await markClockSynchronized(shell);
    await shell.must("until ss -Hltn | grep -q :7443; do sleep 1; done", TIMEOUT_MS);
    await operator.must(["trust", `127.0.0.1:${vm.port(7443)}`, "--fingerprint", fingerprint, "--name", name]);
    const { machineID, health } = await operator.waitInService(name, TIMEOUT_MS);
    expect(health.checks.filter(({ ok }) => !ok)).toEqual([]);
    expect(await shell.must("systemctl --failed --no-legend")).toBe("");
    expect(await shell.must("sfdisk --verify /dev/vda 2>&1")).toContain("No errors detected");
    const activeEntry = await shell.must(`od -An -v -tx1 -j${MBR_ACTIVE_ENTRY_OFFSET} -N16 /dev/vda | tr -d ' '`);
    expect(activeEntry).toBe(Buffer.from(MBR_ACTIVE_ENTRY).toString("hex"));
    const dataBytes = Number(await shell.must("sync; findmnt -bno SIZE /var"));
    return { fingerprint, machineID, dataBytes };
  });

test(
  "two machines from one image reach service with identities of their own, and grow with their disks",
  async () => {
    const machine = await createMachine("one", "bios");
    const one = await boot("one", machine);
    const two = await boot("two", await createMachine("two", "ovmf"));
    expect(new Set([one.machineID, two.machineID, one.fingerprint, two.fingerprint]).size).toBe(4);
    for (const { dataBytes } of [one, two]) expect(dataBytes).toBeGreaterThan(16 * GIB);

    await runHostTool(["qemu-img", "resize", "-q", path("one.qcow2"), "40G"]);
    const { dataBytes, ...identity } = await boot("one", machine);
    expect(one).toMatchObject(identity);
    expect(dataBytes).toBeGreaterThan(35 * GIB);
  },
  6 * TIMEOUT_MS,
);
