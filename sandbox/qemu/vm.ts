/** Starts and controls one VM. Every process started here is killed by PID when the test ends. */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ARCHITECTURES } from "../../lib/core/architecture.ts";
import { chooseAcceleratorFor } from "./accel.ts";
import { buildDiskDeviceProperties, qemuDiskDeviceId, buildQemuArgv } from "./argv.ts";
import { QEMU_BOARDS } from "./boards.ts";
import { type DiskFault, injectDiskFault } from "./disk-faults.ts";
import { startVmIsolation } from "./isolation.ts";
import { delayCarrier } from "./late-carrier.ts";
import type { VmDiskOptions, VmOptions } from "./options.ts";
import { launchQemu } from "./qemu.ts";
import type { QmpClient } from "./qmp.ts";
import { EMULATOR_FAULT_MESSAGE, type SerialSession } from "./serial.ts";
import { attachGuestShell, type GuestShell } from "./shell.ts";
import { startSoftwareTpm } from "./tpm.ts";
import { getDefaultVmTraits } from "./traits.ts";

export interface Vm {
  readonly name: string;
  readonly pid: number;
  /** The serial console on ttyS0. */
  readonly console: SerialSession;
  /** The root shell on ttyS1. Accessing it throws if the VM was started with `shell: false`. */
  readonly shell: GuestShell;
  readonly qmp: QmpClient;
  readonly consoleLog: string;
  /** Returns the host port to which a guest port is forwarded. */
  port(guest: number): number;
  /** Returns the path of a disk's image. */
  diskPath(serial: string): string;
  /** Returns the number of write requests to the disk since the VM started, excluding flushes and discards. */
  writeCount(serial: string): Promise<number>;
  /** Hot-unplugs the disk and waits until the guest has released it. */
  pull(serial: string): Promise<void>;
  /** Plugs in a late disk, or an unplugged one with its data intact. */
  plug(serial: string): Promise<void>;
  /** Makes every further request to the disk fail or hang, until the VM stops. */
  breakDisk(serial: string, fault: DiskFault): Promise<void>;
  setLink(isUp: boolean, card?: "nic0" | "nic1" | `card${number}`): Promise<void>;
  /** Presses the reset button. */
  reset(): Promise<void>;
  /** Presses the ACPI power button. */
  powerdown(): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  /** Saves a VM snapshot. Every writable disk must be qcow2. */
  saveSnapshot(tag: string): Promise<void>;
  loadSnapshot(tag: string): Promise<void>;
  /** Waits until QEMU exits because the guest powered off, or rebooted with `isRebootExit` set. */
  waitExit(timeoutMs: number): Promise<void>;
  /** Kills QEMU with SIGKILL. For a disk without a volatile cache, this is the same as a power loss. */
  kill(): Promise<void>;
  /** Stops QEMU, which flushes the disks, and deletes the VM's temporary files. */
  stop(): Promise<void>;
}

export const VM_LOG_DIRECTORY = join(import.meta.dir, "../../out/vm-logs");

let starts = 0;

/** Starts a VM, runs `use` on it, and always stops the VM afterwards. */
export async function withVm<T>(options: VmOptions, use: (vm: Vm) => Promise<T>): Promise<T> {
  const vm = await startVm(options);
  try {
    return await use(vm);
  } finally {
    await vm.stop();
  }
}

export async function startVm(given: VmOptions): Promise<Vm> {
  const options = { ...getDefaultVmTraits(), ...given };
  const { accel } = await chooseAcceleratorFor(options.architecture ?? "amd64");
  const directory = mkdtempSync(join(tmpdir(), "corium-vm-"));
  mkdirSync(VM_LOG_DIRECTORY, { recursive: true });
  starts += 1;
  const logBase = join(VM_LOG_DIRECTORY, `${options.name}-${process.pid}-${starts}`);
  const consoleLog = `${logBase}.console.log`;
  const disks = options.disks ?? [];
  const ports = new Map<number, number>();
  for (const guest of options.forwards ?? []) ports.set(guest, options.hostPorts?.[guest] ?? (await findFreePort()));
  const { sharedLog } = options;
  if (sharedLog !== undefined) writeFileSync(sharedLog.log, "");
  const diskPaths = disks.map((disk, index) => sharedLog?.path ?? prepareDiskImage(disk, index, directory));
  const firmware = prepareFirmware(options, directory);
  const tpm = options.tpm === undefined ? undefined : await startSoftwareTpm(options.tpm, directory);
  const argv = buildQemuArgv(options, {
    accel,
    directory,
    consoleLog,
    diskPaths,
    ports,
    ...firmware,
    ...(tpm === undefined ? {} : { tpmSocket: tpm.socket }),
  });
  const isolation =
    options.hasInternet === true ? undefined : await startVmIsolation(directory, options.hasNtpPool === true);
  const qemu = await launchQemu({
    name: options.name,
    argv: [...(options.tap?.enter ?? []), ...(isolation?.enter ?? []), ...argv],
    directory,
    log: `${logBase}.qemu.log`,
    accel,
    hasShell: options.shell !== false,
    tpm,
    onPaused: (qmp, console, pid) => {
      isolation?.check(pid);
      delayCarrier(options, qmp, console);
    },
    onBroken: () => void process.stderr.write(`${options.name}: ${EMULATOR_FAULT_MESSAGE}\n`),
  }).catch((error: unknown) => {
    isolation?.close();
    rmSync(directory, { recursive: true, force: true });
    throw error;
  });
  void qemu.exited.then(() => isolation?.close());
  const { qmp, console } = qemu;
  const shell = qemu.shell === undefined ? undefined : attachGuestShell(qemu.shell, options.name);

  const indexOf = (serial: string): number => {
    const index = disks.findIndex((disk) => disk.serial === serial);
    if (index < 0) throw new Error(`${options.name} has no disk ${serial}`);
    return index;
  };
  const withDisk = (serial: string): readonly [VmDiskOptions, number] => {
    const index = indexOf(serial);
    return [disks[index] as VmDiskOptions, index];
  };

  return {
    name: options.name,
    pid: qemu.pid,
    console,
    get shell() {
      if (shell === undefined) throw new Error(`${options.name} was started without a shell`);
      return shell;
    },
    qmp,
    consoleLog,
    port: (guest) => {
      const host = ports.get(guest);
      if (host === undefined) throw new Error(`${options.name} does not forward port ${guest}`);
      return host;
    },
    diskPath: (serial) => diskPaths[indexOf(serial)] ?? "",
    writeCount: async (serial) => {
      const id = qemuDiskDeviceId(indexOf(serial));
      const rows = (await qmp.execute("query-blockstats")) as readonly BlockStats[];
      const row = rows.find((each) => each.qdev?.split("/").includes(id) === true);
      if (row === undefined) throw new Error(`QEMU has no counters for disk ${serial}; it may be unplugged`);
      return row.stats.wr_operations;
    },
    pull: async (serial) => {
      const [disk, index] = withDisk(serial);
      const id = qemuDiskDeviceId(index);
      if (disk.isPullable !== true && disk.bus !== "scsi")
        throw new Error(`disk ${serial} cannot be unplugged: isPullable is not set`);
      // virtio-blk sends a first DEVICE_DELETED without a device.
      const gone = qmp.waitEvent((event) => event.event === "DEVICE_DELETED" && event.data["device"] === id, 30_000);
      await qmp.execute("device_del", { id });
      await gone;
    },
    plug: async (serial) => {
      const [disk, index] = withDisk(serial);
      await qmp.execute("device_add", buildDiskDeviceProperties(disk, index));
    },
    breakDisk: (serial, fault) => injectDiskFault(qmp, ...withDisk(serial), fault),
    setLink: async (isUp, card = "nic0") => {
      await qmp.execute("set_link", { name: card, up: isUp });
    },
    reset: async () => {
      await qmp.execute("system_reset");
    },
    powerdown: async () => {
      await qmp.execute("system_powerdown");
    },
    pause: async () => {
      await qmp.execute("stop");
    },
    resume: async () => {
      await qmp.execute("cont");
    },
    saveSnapshot: async (tag) => {
      await qmp.monitor(`savevm ${tag}`);
    },
    loadSnapshot: async (tag) => {
      await qmp.monitor(`loadvm ${tag}`);
    },
    waitExit: async (timeoutMs) => {
      const timeout = Promise.withResolvers<boolean>();
      const timer = setTimeout(() => timeout.resolve(false), timeoutMs);
      const inTime = await Promise.race([qemu.exited.then(() => true), timeout.promise]);
      clearTimeout(timer);
      if (!inTime)
        throw new Error(
          `${options.name} is still running after ${timeoutMs / 1000} s; the last lines:\n${console.tail()}`,
        );
    },
    kill: async () => {
      qemu.kill();
      await qemu.exited;
    },
    stop: async () => {
      if (!qemu.isGone()) await qmp.execute("quit", undefined, 10_000).catch(() => undefined);
      const timer = setTimeout(() => qemu.kill(), 10_000);
      await qemu.exited;
      clearTimeout(timer);
      console.close();
      qmp.close();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

interface BlockStats {
  readonly qdev?: string;
  readonly stats: { readonly wr_operations: number };
}

function prepareDiskImage(disk: VmDiskOptions, index: number, directory: string): string {
  const path = disk.path ?? join(directory, `disk${index}.raw`);
  if (disk.path === undefined) {
    if (disk.sizeMiB === undefined) throw new Error(`disk ${disk.serial} has neither path nor sizeMiB`);
    writeFileSync(path, "");
    truncateSync(path, disk.sizeMiB * 1024 * 1024);
  }
  if (disk.writeLog !== undefined) writeFileSync(disk.writeLog, "");
  return path;
}

/** Returns the files of the UEFI firmware, or nothing for a machine that boots without it. */
export function prepareFirmware(
  options: VmOptions,
  directory: string,
): { readonly firmwareCode?: string; readonly firmwareVars?: string } {
  const { architecture = "amd64" } = options;
  if (options.firmware !== "ovmf" && (ARCHITECTURES[architecture].hasBios || options.kernel !== undefined)) return {};
  const pathOf = (part: "CODE" | "VARS"): string =>
    `${QEMU_BOARDS[architecture].firmwarePrefixOf(part)}${options.hasSecureBoot === true ? ".ms" : ""}.fd`;
  const firmwareVars = options.firmwareVars ?? join(directory, "vars.fd");
  if (options.losesBootEntries === true || !existsSync(firmwareVars)) copyFileSync(pathOf("VARS"), firmwareVars);
  return { firmwareCode: pathOf("CODE"), firmwareVars };
}

/** Returns a TCP port that is free now. The port is not reserved, so another process could take it before QEMU does. */
export async function findFreePort(): Promise<number> {
  const server = createServer();
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  server.once("error", reject);
  server.listen(0, "127.0.0.1", () => {
    const address = server.address();
    resolve(typeof address === "object" && address !== null ? address.port : 0);
  });
  const port = await promise;
  await new Promise((done) => server.close(done));
  return port;
}
