// budget: 5400 s
/** Boots the disk image of a release as a hypervisor does: on a larger disk, with a NoCloud seed in the CD drive. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { MBR_ACTIVE_ENTRY, MBR_ACTIVE_ENTRY_OFFSET } from "../../boot/loader.ts";
import { writeDiskImages } from "../../iso/build/release/disk-images.ts";
import { readBuiltImage } from "../../iso/build/release/files.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { findFreePort, startVm, type Vm, withVm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { proxmoxSeedFiles, terraformUserData } from "../support/seeds.ts";
import { BRIDGE_MACHINE, checkBridgeAndRollback } from "./bridge.ts";
import { checkHardwareReport, checkSerialPortIsLeftAlone, HARDWARE_QEMU_ARGS } from "./disk-image/hardware.ts";
import { createQcow2Image, runHostTool } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";

const TIMEOUT_MS = 900_000;
const GIB = 1024 ** 3;

const operator = await createTestCctlUser();
afterAll(() => operator.dispose());
const path = (name: string): string => join(operator.directory, name);
writeDiskImages(readBuiltImage(dirname((await getTestImage()).iso)), path("corium"), operator.directory);

type SeedFiles = Readonly<Record<string, string>>;

const document = {
  role: "single",
  api: { enabled: true, operatorCA: readFileSync(path("store/operator-ca.pem"), "utf8") },
};
const userData = terraformUserData(`#cloud-config\ncorium: ${JSON.stringify(document)}\n`);
const seedWithDocument = (name: string): SeedFiles => ({
  "user-data": userData,
  "meta-data": `local-hostname: ${name}\n`,
});

async function createMachine(
  name: string,
  firmware: "bios" | "ovmf",
  seed: SeedFiles = seedWithDocument(name),
): Promise<VmOptions> {
  mkdirSync(path(name));
  for (const [file, text] of Object.entries(seed)) writeFileSync(path(`${name}/${file}`), text);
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

/** A node is in service as soon as its API responds after a reboot, which is before k0s runs. */
async function expectHealthy(name: string): Promise<void> {
  const isHealthy = async () => (await operator.status(name))?.health.verdict === "healthy";
  await until(`${name} to be healthy`, isHealthy, { limitMs: TIMEOUT_MS, everyMs: 3000 }).catch(
    async (cause: unknown) => {
      throw new Error(await operator.must(["status", name], TIMEOUT_MS), { cause });
    },
  );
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
    const { machineID } = await operator.waitInService(name, TIMEOUT_MS);
    expect(await shell.must("hostname")).toBe(name);
    await expectHealthy(name);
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

describe("a disk image whose seed has a static address", () => {
  // QEMU's DHCP server would give the machine 10.0.2.15, and the DNS server 10.0.2.3.
  const settings = {
    name: "mill-7",
    mac: "52:54:00:12:34:56",
    address: "10.0.2.77",
    gateway: "10.0.2.2",
    dns: "10.0.2.53",
  };
  const { name, address } = settings;
  let machine: VmOptions;
  let apiPort: number;
  let vm: Vm;
  afterAll(() => vm?.stop());

  /** Starts the machine. Its API is forwarded only from the static address. */
  async function powerOn(changes: Partial<VmOptions>): Promise<void> {
    await vm?.stop();
    vm = await startVm({
      ...machine,
      ...BRIDGE_MACHINE,
      extraArgs: HARDWARE_QEMU_ARGS,
      forwards: [],
      isRestricted: true,
      isRebootExit: true,
      ...changes,
    });
    await vm.qmp.monitor(`hostfwd_add net0 tcp:127.0.0.1:${apiPort}-${address}:7443`);
    // GRUB would read what is sent to the shell's port.
    await vm.console.expect(/^phase: /m, TIMEOUT_MS);
    await vm.shell.waitReady(TIMEOUT_MS);
    await markClockSynchronized(vm.shell);
  }

  async function expectSeedNetwork(): Promise<void> {
    expect((await vm.shell.must("ip -o -4 addr")).match(/10\.0\.2\.\d+\/\d+/g)).toEqual([`${address}/24`]);
    expect(await vm.shell.must("ip -4 route show default")).toMatch(/^default via 10.0.2.2 .*static metric 512\s*$/);
    expect(await vm.shell.must("cat /run/systemd/resolve/resolv.conf")).toMatch(/10\.0\.2\.53[^]*search site\.example/);
  }

  async function expectInService(): Promise<void> {
    await expectHealthy(name);
    const node = await operator.waitInService(name, TIMEOUT_MS);
    expect(node).toMatchObject({ hostname: name, config: { state: "in-sync" } });
    await expectSeedNetwork();
  }

  const claim = (as: string, text?: string): Promise<void> =>
    operator.enroll({ console: vm.console, port: () => apiPort }, as, TIMEOUT_MS, text);

  test(
    "is claimed at that address, and enters service with the seed's name",
    async () => {
      machine = await createMachine(name, "bios", proxmoxSeedFiles(settings));
      apiPort = await findFreePort();
      await powerOn({});
      // The node accepts no document while it applies the seed's addresses.
      await vm.shell.must(
        `until grep -Eqs '"idle"|"waiting"' /run/corium/bootstrap.json; do sleep 3; done`,
        TIMEOUT_MS,
      );
      await claim(name, userData);
      await expectInService();
    },
    2 * TIMEOUT_MS,
  );

  test("reports its hardware", () => checkHardwareReport({ vm, operator, name }), TIMEOUT_MS);

  test(
    "takes a bridge on other interfaces and rolls it back",
    async () => {
      await checkBridgeAndRollback({ vm, operator, name, document });
      await expectSeedNetwork();
    },
    TIMEOUT_MS,
  );

  test(
    "keeps both without the seed, and after an apply of the same document",
    async () => {
      await vm.shell.must("sync");
      await powerOn({ media: [] });
      await expectInService();
      await operator.must(["apply", name, "--file", `${name}.yaml`, "--yes"], TIMEOUT_MS);
      await expectInService();
    },
    2 * TIMEOUT_MS,
  );

  test(
    "is claimed at that address again after a reset, which drops the name",
    async () => {
      const plan = await operator.must(["reset", name, "--destroy-cluster", "--yes", "--confirm", name], TIMEOUT_MS);
      await vm.waitExit(TIMEOUT_MS);
      await powerOn({ media: [], isRebootExit: false });
      await claim("after-reset");
      await expectSeedNetwork();
      expect(await vm.shell.must("hostname")).toBe("corium");
      expect(plan).toContain("the addresses from the seed");
    },
    2 * TIMEOUT_MS,
  );

  test("leaves the serial port alone when told to", () => checkSerialPortIsLeftAlone({ vm }), TIMEOUT_MS);
});
