/**
 * `./dev up`: a VM boots the ISO, installs itself, reboots, is claimed with the code from its serial console, and
 * becomes a node. Every step is one that a user would take; nothing accesses the VM's internals.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { freemem } from "node:os";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";
import { containersAreRunning, MAX_NODES, startContainers, stopContainers } from "./containers.ts";
import { chooseAccel } from "../qemu/accel.ts";
import { CLAIM_LINE } from "../qemu/node.ts";
import { BrokenMachine, onAnotherMachine, type Qemu } from "../qemu/qemu.ts";
import { serveTime, TIME_SERVER_ARGUMENT } from "../qemu/time-server.ts";
import { closingWords } from "./closing.ts";
import { inService } from "./in-service.ts";
import { type ChosenK0s, chooseK0s } from "./k0s.ts";
import { kubeconfig, showNodes } from "./kubernetes.ts";
import {
  type Machine,
  type Started,
  attachConsole,
  ended,
  folder,
  runningMachine,
  startMachine,
  stopMachine,
} from "./machine.ts";
import { cctl, must, repository, run, say, store, waitFor } from "./progress.ts";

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

async function buildIso(k0s: ChosenK0s): Promise<string> {
  mkdirSync(folder, { recursive: true });
  const document = join(folder, "node.yaml");
  await Bun.write(document, nodeDocument);
  say("compiling corium and cctl");
  await must([process.execPath, "iso/compile.ts"]);
  await must([join(repository, "out/corium"), "validate", document]);
  say(`building the ISO with this document and ${k0s.name}`);
  const argv = [process.execPath, "iso/build.ts", ...k0s.argv, "--config", document];
  argv.push("--args", TIME_SERVER_ARGUMENT, "--out", folder);
  // The build's output is passed through, so that the user sees its progress.
  const child = Bun.spawn(argv, { cwd: repository, stdin: "ignore", stdout: "inherit", stderr: "inherit" });
  if ((await child.exited) !== 0) throw new Error("the image was not built");
  const isos = readdirSync(folder).filter((name) => name.endsWith(".iso"));
  const newest = isos.sort((a, b) => statSync(join(folder, b)).mtimeMs - statSync(join(folder, a)).mtimeMs)[0];
  if (newest === undefined) throw new Error(`there is no ISO in ${folder}`);
  return join(folder, newest);
}

async function up(k0sOption: string | undefined): Promise<void> {
  const runningVm = runningMachine();
  if (runningVm !== undefined) {
    say("it runs already; ./dev up --stop ends it");
    return printSummary(runningVm);
  }
  stopMachine();
  const k0s = chooseK0s({ given: k0sOption, memoryMiB: Math.floor(freemem() / 1024 / 1024) }, say);
  if (k0s.program !== undefined && (await chooseAccel()) !== "kvm") {
    say("without KVM the real k0s is emulated, and needs about 20 minutes to start");
    say("`./dev up --container` skips the installation and starts it in under a minute");
  }
  const iso = await buildIso(k0s);
  say("booting it on a virtual machine: one empty system disk, two empty data disks");
  // The NTP server runs until this process exits, which happens once the node is in service.
  await serveTime();
  const attempt = (): Promise<Machine | BrokenMachine> =>
    bringUp(iso, k0s).catch((error: unknown) => {
      if (error instanceof BrokenMachine) return error;
      throw error;
    });
  const machine = await onAnotherMachine(attempt, {
    isBroken: (outcome) => outcome instanceof BrokenMachine,
    again: () => {
      say("QEMU broke this machine by itself; a new one");
      stopMachine();
    },
  });
  if (machine instanceof BrokenMachine) throw machine;
  await printSummary(machine);
}

/**
 * Runs `work` and prints the last console lines if it fails. It then disconnects, because the console allows only one
 * reader and `./dev console` needs it.
 */
async function withConsole<T>({ qemu }: Started, work: (lastLine: () => string) => Promise<T>): Promise<T> {
  try {
    return await work(() => qemu.console.tail(1).trim());
  } catch (error) {
    if (await qemu.wasBroken()) throw new BrokenMachine();
    process.stderr.write(`\nthe last lines of its console:\n${qemu.console.tail(30)}\n\n`);
    throw error;
  } finally {
    qemu.console.close();
    qemu.qmp.close();
  }
}

async function bringUp(iso: string, k0s: ChosenK0s): Promise<Machine> {
  const installing = await startMachine(iso, "install", k0s);
  await withConsole(installing, async (lastLine) => {
    const { console: serial, qmp } = installing.qemu;
    const reboot = qmp.waitEvent(
      ({ event, data }) => event === "SHUTDOWN" && data["reason"] === "guest-reset",
      1_200_000,
    );
    // The console shows a failure immediately. Without this check, the wait would run until its timeout.
    const failed = serial.expect(/^error: (.*)/m, 1_200_000).then(([line]) => Promise.reject(new Error(line)));
    const installed = Promise.race([reboot, failed]);
    await waitFor("the installation onto the system disk, and its reboot", 1200, installed, lastLine);
    failed.catch(() => undefined);
  });
  say("installed; it boots from its disk");
  await ended(installing.machine);
  const started = await startMachine(iso, "run", k0s);
  const { machine, qemu } = started;
  await withConsole(started, async (lastLine) => {
    const limitMs = 600_000;
    const what = "an address and the claim code on the serial console";
    const claimLine = await waitFor(what, limitMs / 1000, qemu.console.expect(CLAIM_LINE, limitMs), lastLine);
    const [, code = "", fingerprint = ""] = claimLine;
    say(`read from the console: ${code}, ${fingerprint}`);
    await claim(machine, qemu, code, fingerprint);
    const poll = {
      // Each request takes time from the emulated machine's own work.
      everyMs: 4_000,
      check: () => {
        if (qemu.isGone()) throw new Error(`QEMU has ended: ${join(folder, "qemu.log")}`);
      },
    };
    const seconds = k0s.program === undefined ? 1200 : 3600;
    await waitFor("the bootstrap: disks, RAID, WireGuard, k0s", seconds, inService("node1", seconds, poll), lastLine);
  });
  say("the node is in service");
  return machine;
}

async function claim({ apiPort }: Machine, qemu: Qemu, code: string, fingerprint: string): Promise<void> {
  const address = `127.0.0.1:${apiPort}`;
  await must([cctl, "pki", "init", "--name", "dev"]);
  say(`claiming it: cctl enroll ${address}`);
  const argv = [cctl, "enroll", address, "--code", code, "--fingerprint", fingerprint, "--name", "node1", "--yes"];
  for (let tries = 1; ; tries += 1) {
    const { status } = await run(argv);
    if (status === 0) return;
    // Exit code 3 means unreachable. It is retried because a VM without KVM can be that slow on a busy host.
    if (status !== 3 || tries === 5 || qemu.isGone()) throw new Error(`cctl enroll exited with ${status}`);
    say("it is not reachable yet; once more");
  }
}

async function printSummary(machine: Machine): Promise<void> {
  const { out: status } = await run([cctl, "status", "node1"]);
  const nodes = await showNodes(machine);
  const short = (path: string): string => relative(process.cwd(), path);
  const paths = {
    store,
    cctl: short(cctl),
    document: short(join(folder, "node.yaml")),
    kubectl: `${short(machine.k0s.program ?? "")} kubectl --kubeconfig ${short(kubeconfig)}`,
  };
  process.stdout.write(closingWords({ machine, status, nodes, paths }));
}

const USAGE = `usage: ./dev up [--k0s FILE|sim]
       ./dev up --container [--nodes N] [--k0s FILE|sim] [--images FILE]
       ./dev up --stop
`;

function refuseUsage(message: string): never {
  process.stderr.write(`dev up: ${message}\n${USAGE}`);
  process.exit(2);
}

interface Options {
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
  const options = { k0s: text, images: text, nodes: text, container: flag, stop: flag, console: flag };
  try {
    return parseArgs({ args: [...argv], options }).values;
  } catch (error) {
    return refuseUsage(messageOf(error));
  }
}

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

async function upInContainers({ k0s, images, nodes = "1" }: Options): Promise<number> {
  if (!/^[1-9]\d*$/.test(nodes) || Number(nodes) > MAX_NODES)
    refuseUsage(`invalid --nodes ${JSON.stringify(nodes)}: expected a number from 1 to ${MAX_NODES}`);
  if (containersAreRunning() || runningMachine() !== undefined) {
    say("nodes are already running; `./dev up --stop` stops them");
    return 1;
  }
  stopMachine();
  await stopContainers();
  try {
    await startContainers(Number(nodes), { k0s, images });
    return 0;
  } catch (error) {
    say(`failed: ${messageOf(error)}`);
    await stopContainers();
    return 1;
  }
}

async function upInVirtualMachine({ k0s, images, nodes }: Options): Promise<number> {
  if (nodes !== undefined || images !== undefined) refuseUsage("--nodes and --images need --container");
  if (containersAreRunning()) {
    say("container nodes are already running; `./dev up --stop` stops them");
    return 1;
  }
  await stopContainers();
  try {
    await up(k0s);
    return 0;
  } catch (error) {
    say(`failed: ${messageOf(error)}`);
    if (existsSync(join(folder, "console.log"))) say(`its whole console: ${join(folder, "console.log")}`);
    stopMachine();
    rmSync(store, { recursive: true, force: true });
    return 1;
  }
}

async function main(argv: readonly string[]): Promise<number> {
  const options = parse(argv);
  if (options.stop === true) {
    const wasRunning = [stopMachine(), await stopContainers()].includes(true);
    process.stderr.write(wasRunning ? "stopped\n" : "nothing runs\n");
    return 0;
  }
  if (options.console === true) {
    const machine = runningMachine();
    if (machine === undefined) {
      process.stderr.write("no virtual machine is running; `./dev up` starts one\n");
      return 1;
    }
    await attachConsole(machine);
    return 0;
  }
  return await (options.container === true ? upInContainers(options) : upInVirtualMachine(options));
}

process.exit(await main(process.argv.slice(2)));
