/** Starts a VM on the bridge of a container lab, where it can form a cluster with containers or other VMs. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import { BRIDGE_NAME, formatTestNetworkIp } from "../../../sandbox/container/network.ts";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import type { VmDiskOptions } from "../../../sandbox/qemu/options.ts";
import type { SerialSession } from "../../../sandbox/qemu/serial.ts";
import type { GuestShell } from "../../../sandbox/qemu/shell.ts";
import { type Vm, startVm } from "../../../sandbox/qemu/vm.ts";
import { createRawImage } from "../harness/disk.ts";
import type { TestImage } from "../harness/image.ts";
import { markClockSynchronized } from "../harness/inside.ts";
import { createSystemDiskOverlay } from "../harness/installed.ts";

const BOOT_TIMEOUT_MS = 600_000;
const DATA_DISK_MIB = 512;

export interface SiteMachine {
  readonly name: string;
  readonly address: string;
  readonly console: SerialSession;
  readonly shell: GuestShell;
}

export interface VmMachine extends SiteMachine {
  /** Waits for the root shell of a machine that has printed its console, and marks the clock as synchronized. */
  waitForShell(): Promise<void>;
  /** Waits for the console and the root shell of a machine that is rebooting. */
  waitForBoot(): Promise<void>;
  /** Cuts the power, so that the guest loses what it has not written, and starts the machine again. */
  cutPower(): Promise<void>;
}

interface VmMachineOptions {
  readonly name: string;
  /** The last octet of the machine's address. */
  readonly number: number;
  readonly memoryMiB: number;
  readonly dataDisks?: readonly string[];
}

export async function startVmMachine(
  lab: ContainerLab,
  image: TestImage,
  { name, number, memoryMiB, dataDisks = [] }: VmMachineOptions,
): Promise<VmMachine> {
  const { enter } = lab.network;
  const [directory, tap] = [join(lab.operator.directory, name), `tap${number}`];
  const [address, mac] = [formatTestNetworkIp(number), `52:54:00:30:00:${number}`];
  mkdirSync(directory);
  const commands = `tuntap add ${tap} mode tap\nlink set ${tap} master ${BRIDGE_NAME} up\n`;
  await runProgramOrThrow([...enter, "ip", "-batch", "-"], undefined, commands);
  lab.network.reserve(mac, address);
  const disks: readonly VmDiskOptions[] = [
    { ...(await createSystemDiskOverlay(image, directory, "large")), bootIndex: 1 },
    ...dataDisks.map((serial) => ({ serial, path: createRawImage(join(directory, serial), DATA_DISK_MIB) })),
  ];
  const powerOn = (): Promise<Vm> =>
    startVm({ name: `real-k0s-${name}`, memoryMiB, disks, mac, tap: { enter, name: tap, hasIpxeRom: false } });
  let vm = await powerOn();
  lab.onClose(() => vm.stop());

  async function waitForShell(): Promise<void> {
    await vm.shell.waitReady(BOOT_TIMEOUT_MS);
    await markClockSynchronized(vm.shell);
  }

  async function waitForBoot(): Promise<void> {
    // GRUB would read what is sent to the shell's port before the console is up.
    await vm.console.expect(/^phase: /m, BOOT_TIMEOUT_MS);
    await waitForShell();
  }

  return {
    name,
    address,
    get console() {
      return vm.console;
    },
    get shell() {
      return vm.shell;
    },
    waitForShell,
    waitForBoot,
    cutPower: async () => {
      await vm.kill();
      await vm.stop();
      vm = await powerOn();
      await waitForBoot();
    },
  };
}
