/** Manages the `./dev up` VM. Unlike a test VM, it keeps running after the process that started it exits. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { chownToSudoUser } from "../../iso/build/sudo-user.ts";
import type { Architecture } from "../../lib/core/architecture.ts";
import { chooseAcceleratorFor, type QemuAccelerator } from "../qemu/accel.ts";
import { buildQemuArgv } from "../qemu/argv.ts";
import type { VmOptions } from "../qemu/options.ts";
import { launchQemu, type QemuProcess } from "../qemu/qemu.ts";
import { findFreePort, prepareFirmware } from "../qemu/vm.ts";
import { type ChosenK0s, REAL_K0S_MEMORY_MIB } from "./k0s.ts";

export const DEV_UP_DIRECTORY = join(import.meta.dir, "../../out/up");
const recordFile = join(DEV_UP_DIRECTORY, "machine.json");

export interface DevVm {
  readonly pid: number;
  /** The directory for QEMU's sockets. Its path is short because socket paths are limited to 107 bytes. */
  readonly directory: string;
  /** The port on 127.0.0.1 that is forwarded to Corium's API. */
  readonly apiPort: number;
  /** The port on 127.0.0.1 that is forwarded to the Kubernetes API. */
  readonly kubePort: number;
  readonly k0s: ChosenK0s;
  readonly consoleLog: string;
  /** Set once the node is in service. From then on only `--stop` deletes the VM. */
  readonly installedFrom?: DevImage;
}

const readDevVmRecord = (): DevVm | undefined =>
  existsSync(recordFile) ? (JSON.parse(readFileSync(recordFile, "utf8")) as DevVm) : undefined;

export const writeDevVmRecord = (machine: DevVm): void => writeFileSync(recordFile, `${JSON.stringify(machine)}\n`);

/** Returns the recorded VM if its QEMU process is still running. */
export function findRunningDevVm(): DevVm | undefined {
  const machine = readDevVmRecord();
  return machine !== undefined && isRecordedProcessAlive(machine) ? machine : undefined;
}

/** Returns the recorded VM if a new run must not replace it, because it is running or has been in service. */
export function findKeptDevVm(): DevVm | undefined {
  const machine = readDevVmRecord();
  return machine?.installedFrom === undefined ? findRunningDevVm() : machine;
}

/** Checks the command line too, because another process may have reused the PID. */
function isRecordedProcessAlive({ pid, directory }: DevVm): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(directory);
  } catch {
    return false;
  }
}

export interface DevImage {
  readonly iso: string;
  readonly architecture: Architecture;
  readonly k0s: ChosenK0s;
}

export interface StartedDevVm {
  readonly machine: DevVm;
  readonly qemu: QemuProcess;
}

/** The real k0s needs space for all of Kubernetes and its workloads. */
const SIZES = {
  real: { memoryMiB: REAL_K0S_MEMORY_MIB, systemMiB: 10_240, dataMiB: 10_240 },
  standIn: { memoryMiB: 2048, systemMiB: 6144, dataMiB: 1024 },
} as const;

/** On a busy host, two emulated x86 CPUs often crash the kernel (`EMULATOR_FAULT_PATTERN`). The simulator needs only one. */
export const chooseCpuCount = (
  architecture: Architecture,
  accel: QemuAccelerator,
  k0s: Pick<ChosenK0s, "program">,
): number => (architecture === "amd64" && accel === "tcg" && k0s.program === undefined ? 1 : 2);

/**
 * Starts the VM. In the `install` phase the disks are empty and QEMU exits when the guest reboots. The `run` phase
 * boots the installed disks. With `earlier`, it keeps the ports under which cctl knows that VM.
 * A new QEMU process is used instead of a reboot because QEMU keeps its translated code across reboots. Each byte
 * written over that code then costs a microsecond, so loading a kernel takes forty seconds instead of five.
 */
export async function startDevVm(
  { iso, architecture, k0s }: DevImage,
  phase: "install" | "run",
  earlier?: DevVm,
): Promise<StartedDevVm> {
  mkdirSync(DEV_UP_DIRECTORY, { recursive: true });
  const directory = mkdtempSync(join(tmpdir(), "corium-up-"));
  const consoleLog = join(DEV_UP_DIRECTORY, phase === "install" ? "console-install.log" : "console.log");
  rmSync(consoleLog, { force: true });
  const { memoryMiB, systemMiB, dataMiB } = k0s.program === undefined ? SIZES.standIn : SIZES.real;
  const disks = [
    { serial: "system", sizeMiB: systemMiB, bootIndex: 0 },
    { serial: "data-a", sizeMiB: dataMiB },
    { serial: "data-b", sizeMiB: dataMiB },
  ];
  const diskPaths = disks.map(({ serial, sizeMiB }) => {
    const path = join(DEV_UP_DIRECTORY, `${serial}.raw`);
    if (phase === "install") {
      writeFileSync(path, "");
      truncateSync(path, sizeMiB * 1024 * 1024);
    }
    return path;
  });
  const { accel } = await chooseAcceleratorFor(architecture);
  const options: VmOptions = {
    name: "corium-up",
    architecture,
    firmwareVars: join(DEV_UP_DIRECTORY, "vars.fd"),
    memoryMiB,
    cpus: chooseCpuCount(architecture, accel, k0s),
    disks,
    media: [{ path: iso, bootIndex: 1 }],
    shell: false,
    isRebootExit: phase === "install",
  };
  const { apiPort, kubePort } = earlier ?? { apiPort: await findFreePort(), kubePort: await findFreePort() };
  const ports = new Map([
    [7443, apiPort],
    [6443, kubePort],
  ]);
  const firmware = prepareFirmware(options, directory);
  const argv = buildQemuArgv(options, { accel, directory, consoleLog, diskPaths, ports, ...firmware });
  const describeVm = (pid: number): DevVm => ({ ...earlier, pid, directory, apiPort, kubePort, k0s, consoleLog });
  const qemu = await launchQemu({
    name: options.name,
    argv,
    directory,
    log: join(DEV_UP_DIRECTORY, "qemu.log"),
    accel,
    isDetached: true,
    onStarted: (pid) => writeDevVmRecord(describeVm(pid)),
  });
  // This lets `./dev console` work without sudo.
  chownToSudoUser([directory, join(directory, "tty0")], { isRecursive: false });
  return { machine: describeVm(qemu.pid), qemu };
}

/** Waits until QEMU has exited and released the disks, then removes its socket directory. */
export async function waitForDevVmExitAndCleanUp(machine: DevVm): Promise<void> {
  while (isRecordedProcessAlive(machine)) await Bun.sleep(100);
  rmSync(machine.directory, { recursive: true, force: true });
}

/** Kills the VM and deletes its disks and credentials. Returns whether there was one. */
export function destroyDevVm(): boolean {
  const machine = readDevVmRecord();
  if (machine === undefined) return false;
  if (isRecordedProcessAlive(machine)) process.kill(machine.pid, "SIGKILL");
  rmSync(machine.directory, { recursive: true, force: true });
  for (const name of ["machine.json", "system.raw", "data-a.raw", "data-b.raw", "vars.fd", "cctl", "kubeconfig"]) {
    rmSync(join(DEV_UP_DIRECTORY, name), { recursive: true, force: true });
  }
  return true;
}

/**
 * Takes the lock on the VM's console, or returns undefined if another terminal holds it. QEMU serves one client at a
 * time. A second client would see no output, and its keystrokes would reach the node after the first disconnects.
 */
export function tryLockConsole({ directory }: Pick<DevVm, "directory">): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const lock = createServer();
    lock.once("error", () => resolve(undefined));
    // The kernel frees an abstract socket when its process dies, so no stale lock remains.
    lock.listen(`\0${directory}/console`, () => resolve(lock));
  });
}

/** Connects the terminal to the VM's serial console until ctrl-] is pressed. */
export async function attachConsole({ directory }: DevVm): Promise<void> {
  const socket = connect(join(directory, "tty0"));
  const { promise: closed, resolve } = Promise.withResolvers<void>();
  socket.on("error", (error) => {
    process.stderr.write(`${error.message}\n`);
    resolve();
  });
  socket.on("close", () => resolve());
  socket.on("data", (chunk) => process.stdout.write(chunk));
  const isTerminal = process.stdin.isTTY === true;
  if (isTerminal) process.stdin.setRawMode(true);
  process.stderr.write("connected to the serial console; press Enter to show the status, or ctrl-] to exit\r\n");
  process.stdin.on("data", (chunk: Buffer) => {
    const leave = chunk.indexOf(0x1d);
    if (leave === -1) socket.write(chunk);
    else resolve();
  });
  process.stdin.on("end", () => resolve());
  await closed;
  if (isTerminal) process.stdin.setRawMode(false);
  socket.destroy();
}
