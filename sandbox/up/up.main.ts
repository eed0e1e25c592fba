/**
 * `./dev up`: a VM boots the ISO, installs itself, reboots, is claimed with the code from its serial console, and
 * becomes a node. Every step is one that a user would take; nothing accesses the VM's internals.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { freemem } from "node:os";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";
import {
  type Architecture,
  ARCHITECTURE_NAMES,
  HOST_ARCHITECTURE,
  parseArchitecture,
} from "../../lib/core/architecture.ts";
import { realClock } from "../../lib/host/clock.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import {
  hasDevContainers,
  DEV_UP_SITE_DIRECTORY,
  MAX_CONTAINER_NODES,
  startDevContainers,
  destroyDevContainers,
} from "./containers.ts";
import { chownToSudoUser } from "../../iso/build/sudo-user.ts";
import {
  type AcceleratorChoice,
  chooseAcceleratorFor,
  findHostKernel,
  formatAcceleratorChoice,
} from "../qemu/accel.ts";
import { CLAIM_LINE_PATTERN } from "../qemu/node.ts";
import { DISABLE_ASLR_ARGUMENT } from "../qemu/options.ts";
import { EmulatorFaultError, retryOnEmulatorFault, type QemuProcess } from "../qemu/qemu.ts";
import { startNtpServer, NTP_SERVER_KERNEL_ARGUMENT } from "../qemu/ntp-server.ts";
import { formatDevUpSummary } from "./summary.ts";
import { chooseProbeImageK0s, chooseVmK0s } from "./choose-k0s.ts";
import { type ConsoleWait, followConsole, IN_SERVICE_PATTERN } from "./follow-console.ts";
import { STALL_MINUTES } from "./monitor.ts";
import { handleInterrupts } from "./interrupt.ts";
import type { ChosenK0s, DevK0sBinaryOptions } from "./k0s.ts";
import { DEV_UP_KUBECONFIG, runKubectlGetNodes } from "./kubernetes.ts";
import {
  type DevImage,
  type DevVm,
  type StartedDevVm,
  attachConsole,
  waitForDevVmExitAndCleanUp,
  DEV_UP_DIRECTORY,
  findRunningDevVm,
  startDevVm,
  destroyDevVm,
  findKeptDevVm,
  tryLockConsole,
  writeDevVmRecord,
} from "./machine.ts";
import {
  DEV_UP_CCTL_PATH,
  runDevCommandOrThrow,
  REPOSITORY_ROOT,
  runDevCommand,
  printDevUpProgress,
  DEV_UP_CCTL_DIRECTORY,
  devUpMonitor,
  waitForPrograms,
} from "./progress.ts";

const STALL_NOTICE = `starting; this command gives up only if nothing progresses for ${STALL_MINUTES} minutes`;
const START_OVER_HINT = "to delete it and start over, run `sudo ./dev up --stop`";
const CCTL_EXIT_UNREACHABLE = 3;

const nodeDocument = `# The node of ./dev up.
role: single
cluster:
  name: demo
node:
  name: node1
api:
  enabled: true
install:
  disk: { serial: system }
raid:
  - name: data
    level: 1
    devices: [{ serial: data-a }, { serial: data-b }]
    mountPoint: /var/lib/k0s
wireguard:
  - name: wg0
    address: 10.9.0.1/24
    listenPort: 51820
    generateKey: true
`;

async function buildIso(architecture: Architecture, k0s: ChosenK0s): Promise<string> {
  mkdirSync(DEV_UP_DIRECTORY, { recursive: true });
  const document = join(DEV_UP_DIRECTORY, "node.yaml");
  await Bun.write(document, nodeDocument);
  printDevUpProgress("compiling corium and cctl");
  await runDevCommandOrThrow([process.execPath, "iso/compile.ts"]);
  await runDevCommandOrThrow([join(REPOSITORY_ROOT, "out/corium"), "validate", document]);
  printDevUpProgress(`building the ISO with this document and ${k0s.name}`);
  const argv = [process.execPath, "iso/build.ts", "--arch", architecture, ...k0s.argv, "--config", document];
  const kernelArguments = [NTP_SERVER_KERNEL_ARGUMENT];
  if (architecture !== HOST_ARCHITECTURE) kernelArguments.push(DISABLE_ASLR_ARGUMENT);
  argv.push("--args", kernelArguments.join(" "), "--out", DEV_UP_DIRECTORY);
  // The build's output is passed through, so that the user sees its progress.
  const child = Bun.spawn(argv, { cwd: REPOSITORY_ROOT, stdin: "ignore", stdout: "inherit", stderr: "inherit" });
  if ((await child.exited) !== 0) throw new Error("failed to build the ISO");
  const isos = readdirSync(DEV_UP_DIRECTORY).filter((name) => name.endsWith(`-${architecture}.iso`));
  const newest = isos.sort(
    (a, b) => statSync(join(DEV_UP_DIRECTORY, b)).mtimeMs - statSync(join(DEV_UP_DIRECTORY, a)).mtimeMs,
  )[0];
  if (newest === undefined) throw new Error(`no ISO found in ${DEV_UP_DIRECTORY}`);
  return join(DEV_UP_DIRECTORY, newest);
}

/** The probe boots a kernel, so a host that has none of its own first builds an image. */
async function probeAccelerator(
  architecture: Architecture,
  k0sOptions: DevK0sBinaryOptions,
): Promise<AcceleratorChoice> {
  const hostKernel = findHostKernel("/boot");
  if (hostKernel === undefined && architecture === HOST_ARCHITECTURE && existsSync("/dev/kvm")) {
    const k0s = await chooseProbeImageK0s(k0sOptions, printDevUpProgress);
    await waitForPrograms("the image build", buildIso(architecture, k0s));
  }
  return chooseAcceleratorFor(architecture, hostKernel ?? join(DEV_UP_DIRECTORY, "pxe/vmlinuz"));
}

async function up(architecture: Architecture, k0sOption: string | undefined): Promise<void> {
  destroyDevVm();
  printDevUpProgress(STALL_NOTICE);
  const requested = { architecture, given: k0sOption, memoryMiB: Math.floor(freemem() / 1024 / 1024) };
  const accelerator = await probeAccelerator(architecture, requested);
  printDevUpProgress(formatAcceleratorChoice(accelerator));
  const k0sOptions = { ...requested, isEmulated: accelerator.accel !== "kvm" };
  const k0s = await waitForPrograms("the download of k0s", chooseVmK0s(k0sOptions, printDevUpProgress));
  const iso = await waitForPrograms("the image build", buildIso(architecture, k0s));
  printDevUpProgress("booting the ISO in a VM with one empty system disk and two empty data disks");
  // The NTP server runs until this process exits, which happens once the node is in service.
  await startNtpServer();
  const attempt = (): Promise<DevVm | EmulatorFaultError> =>
    bringUp({ iso, architecture, k0s }).catch((error: unknown) => {
      if (error instanceof EmulatorFaultError) return error;
      throw error;
    });
  const machine = await retryOnEmulatorFault(attempt, {
    isBroken: (outcome) => outcome instanceof EmulatorFaultError,
    again: () => {
      printDevUpProgress("the VM failed because of a QEMU emulation fault; retrying with a new VM");
      destroyDevVm();
    },
  });
  if (machine instanceof EmulatorFaultError) throw machine;
  await printSummary(machine);
}

/** Reports on the VM of an earlier run, and first boots it if it is off. A failure leaves its disks alone. */
async function resume(earlier: DevVm): Promise<number> {
  try {
    if (earlier.installedFrom === undefined)
      throw new Error("the VM is running, but the `./dev up` that started it has not finished or was interrupted");
    const isRunning = findRunningDevVm() !== undefined;
    printDevUpProgress(`${isRunning ? "the VM is already running" : "booting the existing VM"}; ${START_OVER_HINT}`);
    await printSummary(isRunning ? earlier : await bootAgain(earlier, earlier.installedFrom));
    return 0;
  } catch (error) {
    printDevUpProgress(`failed: ${messageOf(error)}; ${START_OVER_HINT}`);
    return 1;
  }
}

async function bootAgain(earlier: DevVm, image: DevImage): Promise<DevVm> {
  await waitForDevVmExitAndCleanUp(earlier);
  await startNtpServer();
  const started = await startDevVm(image, "run", earlier);
  await withConsole(started, (waitFor) => waitFor("the VM to boot", (text) => IN_SERVICE_PATTERN.exec(text)));
  return started.machine;
}

/** Runs `work` and then disconnects, because the console allows only one reader and `./dev console` needs it. */
async function withConsole<T>({ machine, qemu }: StartedDevVm, work: (waitFor: ConsoleWait) => Promise<T>): Promise<T> {
  const node = {
    name: "node1",
    log: machine.consoleLog,
    readConsole: () => qemu.console.text(),
    hasStopped: () => qemu.isGone(),
  };
  try {
    return await work(followConsole(devUpMonitor, node));
  } catch (error) {
    throw (await qemu.wasBroken()) ? new EmulatorFaultError() : error;
  } finally {
    qemu.console.close();
    qemu.qmp.close();
  }
}

async function bringUp(image: DevImage): Promise<DevVm> {
  const installing = await startDevVm(image, "install");
  const findReboot = () =>
    installing.qemu.qmp.events().find(({ event, data }) => event === "SHUTDOWN" && data["reason"] === "guest-reset");
  await withConsole(installing, (waitFor) => waitFor("the VM to install to its system disk and reboot", findReboot));
  printDevUpProgress("installed; booting from the system disk");
  await waitForDevVmExitAndCleanUp(installing.machine);
  const started = await startDevVm(image, "run");
  const { machine, qemu } = started;
  await withConsole(started, async (waitFor) => {
    const claimLine = await waitFor("the VM to boot and show its claim code", (text) => CLAIM_LINE_PATTERN.exec(text));
    const [, code = "", fingerprint = ""] = claimLine;
    printDevUpProgress(`read the claim code and fingerprint from the console: ${code}, ${fingerprint}`);
    await claim(machine, qemu, code, fingerprint);
    await waitFor("the first boot to set up RAID, WireGuard and k0s", (text) => IN_SERVICE_PATTERN.exec(text));
  });
  writeDevVmRecord({ ...machine, installedFrom: image });
  printDevUpProgress("the node is in service");
  return machine;
}

async function claim(
  { apiPort, consoleLog }: DevVm,
  qemu: QemuProcess,
  code: string,
  fingerprint: string,
): Promise<void> {
  const address = `127.0.0.1:${apiPort}`;
  await runDevCommandOrThrow([DEV_UP_CCTL_PATH, "pki", "init", "--name", "dev"]);
  printDevUpProgress(`claiming the node: cctl enroll ${address}`);
  const argv = [
    DEV_UP_CCTL_PATH,
    "enroll",
    address,
    "--code",
    code,
    "--fingerprint",
    fingerprint,
    "--name",
    "node1",
    "--yes",
  ];
  const logHint = `the console log is in ${consoleLog}`;
  const poll = async (): Promise<true | undefined> => {
    const { status } = await runDevCommand(argv);
    if (status === 0) return true;
    // A VM without KVM can be slower than cctl's timeout on a busy host.
    if (status !== CCTL_EXIT_UNREACHABLE || qemu.isGone())
      throw new Error(`cctl enroll exited with ${status}; ${logHint}`);
    printDevUpProgress("the node is not reachable yet; retrying");
    return undefined;
  };
  await devUpMonitor.waitFor({ what: "the node to accept the claim", logHint, poll, readProgress: () => 0 });
}

async function printSummary(machine: DevVm): Promise<void> {
  // An emulated node that has just booted may still be starting k0s, or be too busy to collect its whole status.
  const { out: status } = await pollUntil(
    realClock,
    { intervalMs: 15_000, maxAttempts: 4 },
    () => runDevCommand([DEV_UP_CCTL_PATH, "status", "node1"]),
    ({ out }) => /^health +healthy/m.test(out),
  );
  const nodes = await runKubectlGetNodes(machine);
  const short = (path: string): string => relative(process.cwd(), path);
  const paths = {
    store: DEV_UP_CCTL_DIRECTORY,
    cctl: short(DEV_UP_CCTL_PATH),
    document: short(join(DEV_UP_DIRECTORY, "node.yaml")),
    kubectl: `${short(machine.k0s.program ?? "")} kubectl --kubeconfig ${short(DEV_UP_KUBECONFIG)}`,
  };
  process.stdout.write(formatDevUpSummary({ machine, status, nodes, paths }));
}

const USAGE = `usage: ./dev up [--arch amd64|arm64] [--k0s FILE|sim]
       ./dev up --container [--nodes N] [--k0s FILE|sim] [--images FILE]
       ./dev up --stop
`;

function refuseUsage(message: string): never {
  process.stderr.write(`dev up: ${message}\n${USAGE}`);
  process.exit(2);
}

interface Options {
  readonly arch?: string;
  readonly k0s?: string;
  readonly images?: string;
  readonly nodes?: string;
  readonly container?: boolean;
  readonly stop?: boolean;
  readonly console?: boolean;
}

function parse(argv: readonly string[]): Options {
  const text = { type: "string" } as const;
  const flag = { type: "boolean" } as const;
  const options = { arch: text, k0s: text, images: text, nodes: text, container: flag, stop: flag, console: flag };
  try {
    return parseArgs({ args: [...argv], options }).values;
  } catch (error) {
    return refuseUsage(messageOf(error));
  }
}

const parseArchOption = (text: string = HOST_ARCHITECTURE): Architecture =>
  parseArchitecture(text) ??
  refuseUsage(`invalid --arch ${JSON.stringify(text)}: expected ${ARCHITECTURE_NAMES.join(" or ")}`);

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

async function upInContainers({ arch, k0s, images, nodes = "1" }: Options): Promise<number> {
  if (parseArchOption(arch) !== HOST_ARCHITECTURE)
    refuseUsage("containers can only have the architecture of this machine");
  if (!/^[1-9]\d*$/.test(nodes) || Number(nodes) > MAX_CONTAINER_NODES)
    refuseUsage(`invalid --nodes ${JSON.stringify(nodes)}: expected a number from 1 to ${MAX_CONTAINER_NODES}`);
  if (hasDevContainers() || findKeptDevVm() !== undefined) {
    printDevUpProgress("nodes already exist; `sudo ./dev up --stop` deletes them");
    return 1;
  }
  destroyDevVm();
  await destroyDevContainers();
  try {
    printDevUpProgress(STALL_NOTICE);
    await startDevContainers(Number(nodes), { k0s, images });
    return 0;
  } catch (error) {
    printDevUpProgress(`failed: ${messageOf(error)}`);
    await destroyDevContainers();
    return 1;
  }
}

async function upInVirtualMachine({ arch, k0s, images, nodes }: Options): Promise<number> {
  const architecture = parseArchOption(arch);
  if (nodes !== undefined || images !== undefined) refuseUsage("--nodes and --images need --container");
  if (hasDevContainers()) {
    printDevUpProgress("container nodes already exist; `sudo ./dev up --stop` deletes them");
    return 1;
  }
  const earlier = findKeptDevVm();
  if (earlier !== undefined) return resume(earlier);
  await destroyDevContainers();
  try {
    await up(architecture, k0s);
    return 0;
  } catch (error) {
    printDevUpProgress(`failed: ${messageOf(error)}`);
    destroyDevVm();
    rmSync(DEV_UP_CCTL_DIRECTORY, { recursive: true, force: true });
    return 1;
  }
}

async function main(argv: readonly string[]): Promise<number> {
  const options = parse(argv);
  if (options.stop === true) {
    if (process.getuid?.() !== 0) {
      const isRunning = findKeptDevVm() !== undefined || hasDevContainers();
      process.stderr.write(isRunning ? "the nodes run as root; run: sudo ./dev up --stop\n" : "nothing is running\n");
      return isRunning ? 1 : 0;
    }
    const wasRunning = [destroyDevVm(), await destroyDevContainers()].includes(true);
    process.stderr.write(wasRunning ? "stopped; the disks and credentials are deleted\n" : "nothing is running\n");
    return 0;
  }
  if (options.console === true) {
    const machine = findRunningDevVm();
    if (machine === undefined) {
      process.stderr.write("no virtual machine is running; `sudo ./dev up` starts one\n");
      return 1;
    }
    const lock = await tryLockConsole(machine);
    if (lock === undefined) {
      process.stderr.write("the console is already open in another terminal; press ctrl-] there first\n");
      return 1;
    }
    await attachConsole(machine);
    lock.close();
    return 0;
  }
  handleInterrupts();
  setInterval(devUpMonitor.breakSilence, 1_000);
  const status = await (options.container === true ? upInContainers(options) : upInVirtualMachine(options));
  // The commands in the summary are typed without sudo, and these files are readable only by their owner.
  chownToSudoUser([DEV_UP_CCTL_DIRECTORY, DEV_UP_KUBECONFIG, DEV_UP_SITE_DIRECTORY], { isRecursive: true });
  return status;
}

process.exit(await main(process.argv.slice(2)));
