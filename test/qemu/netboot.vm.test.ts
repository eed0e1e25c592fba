// budget: 5400 s
// needs: network namespaces, dnsmasq, dhcpd
/** Tests which system real firmware starts when cctl sends a machine to its disk, and installing beside ISC dhcpd. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildEmbeddedConfigCpio } from "../../iso/baked.ts";
import { cctlPath } from "../../sandbox/qemu/node.ts";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { type Vm, withVm } from "../../sandbox/qemu/vm.ts";
import { createTestLan } from "../netboot/lan.ts";
import { startNetbootProcess } from "../netboot/server.ts";
import { createRawImage, makePartitionTable, runHostTool } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { getInstalledBaseDisk } from "./harness/installed.ts";
import { runOnLaptop } from "./harness/laptop.ts";
import { waitForNetbootServer } from "./harness/netboot-server.ts";

const BOOT_MS = 600_000;
setDefaultTimeout(3 * BOOT_MS);

const MAC = "52:54:00:00:00:11";
const image = await getTestImage();
const lan = await createTestLan();
await lan.startRouter();
// Old iPXE ROMs hang on an empty initrd.
const overlayBase64 = Buffer.from(buildEmbeddedConfigCpio("role: single\n")).toString("base64");
const server = await startNetbootProcess(lan.laptop, {
  image: image.pxe,
  interfaceName: "eth0",
  machines: [{ name: "node1", mac: MAC, overlayBase64, prefersDisk: true }],
});
afterAll(async () => {
  await server[Symbol.asyncDispose]();
  await lan.close();
});

/** Boots a machine whose first disk has a partition table but no boot code, so that a BIOS would hang on it. */
async function boot(
  { firmware, hasIpxeRom, isFinished }: { firmware: "bios" | "ovmf"; hasIpxeRom: boolean; isFinished: boolean },
  use: (vm: Vm) => Promise<void>,
): Promise<void> {
  const data = createRawImage(join(lan.directory, "data.raw"), 64);
  await makePartitionTable(data);
  const system = join(lan.directory, "system.raw");
  await runHostTool(["qemu-img", "convert", "-O", "raw", await getInstalledBaseDisk(image), system]);
  if (!isFinished) {
    const table = await runHostTool(["sfdisk", "--dump", system]);
    const espSector = Number(/2 : start= *(\d+)/.exec(table)?.[1]);
    await runHostTool(["mdel", "-i", `${system}@@${espSector * 512}`, "::corium/env"]);
  }
  const options: VmOptions = {
    name: `netboot-${firmware}`,
    firmware,
    mac: MAC,
    disks: [
      { serial: "data", path: data, bootIndex: 1 },
      { serial: "system", path: system, bootIndex: 2 },
    ],
    tap: { ...(await lan.addTap()), hasIpxeRom },
    // This makes SeaBIOS copy its screen to the serial port.
    extraArgs: ["-machine", "graphics=off"],
  };
  await withVm(options, use);
}

const INSTALLER = /starting the installer/;

for (const [name, firmware, hasIpxeRom] of [
  ["a BIOS", "bios", true],
  ["UEFI with its own PXE client", "ovmf", false],
  ["UEFI with an iPXE ROM", "ovmf", true],
] as const) {
  test(`${name} boots a finished installation`, () =>
    boot({ firmware, hasIpxeRom, isFinished: true }, async (vm) => {
      await vm.console.expect(/Corium: booting from the disk/, BOOT_MS);
      await vm.console.expect(/claim with: /, BOOT_MS, { unless: INSTALLER });
      await vm.shell.waitReady(BOOT_MS);
      expect(await vm.shell.must("cat /proc/cmdline")).toContain("corium.mode=disk");
    }));

  test(`${name} starts the installer if the installation was interrupted`, () =>
    boot({ firmware, hasIpxeRom, isFinished: false }, async (vm) => {
      await vm.console.expect(INSTALLER, BOOT_MS);
      await vm.console.expect(/corium: downloading http/, BOOT_MS);
    }));
}

test("installs a machine without a reservation beside ISC dhcpd, which gives it two addresses", async () => {
  const site = await createTestLan();
  await using _ = { [Symbol.asyncDispose]: () => site.close() };
  const leaseFile = await site.startIscRouter();
  const machine = `{ name: press-1, role: single, mac: "${MAC}", document: { install: { disk: { type: nvme } } } }`;
  writeFileSync(join(site.directory, "cluster.yaml"), `all: { cluster: { name: press } }\nmachines: [${machine}]\n`);
  const options: VmOptions = {
    name: "netboot-dhcpd",
    firmware: "bios",
    mac: MAC,
    memoryMiB: 2048,
    disks: [{ serial: "system", bus: "nvme", bootIndex: 1, sizeMiB: 8192 }],
    tap: { ...(await site.addTap()), hasIpxeRom: true },
  };
  const argv = [cctlPath, "cluster", "apply", "-f", "cluster.yaml", "--netboot", image.pxe, "--interface", "eth0"];
  const applying = runOnLaptop(site, options.name, [...argv, "--yes"]);
  await waitForNetbootServer(site);
  await withVm(options, async () => {
    const { exitCode, output } = await applying;
    expect([exitCode, output]).toEqual([0, expect.stringContaining("cluster press: applied")]);
    const leased = [...new Set(readFileSync(leaseFile, "utf8").match(/(?<=^lease )\S+/gm))];
    expect(leased).toHaveLength(2);
    expect(output).toContain(`booted from your media, at ${leased[0]}`);
  });
}, 2_400_000);
