/**
 * Runs one VM through its life as a node. It boots an overlay of the installed disk, is claimed as `node1` on first
 * power-on, and can lose power and restart from the same disks.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeAnswer } from "../../../api/wire.ts";
import type { Operation } from "../../../api/records.ts";
import { until } from "../../../sandbox/until.ts";
import type { TestImage } from "./image.ts";
import { markClockSynchronized } from "./inside.ts";
import { createSystemDiskOverlay } from "./installed.ts";
import { createTestCctlUser, type TestCctlUser } from "../../../sandbox/qemu/node.ts";
import type { VmOptions } from "../../../sandbox/qemu/options.ts";
import type { SerialSession } from "../../../sandbox/qemu/serial.ts";
import type { GuestShell } from "../../../sandbox/qemu/shell.ts";
import { findFreePort, startVm, type Vm } from "../../../sandbox/qemu/vm.ts";

const BOOT_TIMEOUT_MS = 600_000;
const IN_SERVICE_LIMIT_MS = 900_000;
const POLL_TIMEOUT_MS = 600_000;

export interface SingleVmNode {
  readonly operator: TestCctlUser;
  /** The host port of the node's API. It stays the same across starts, because cctl identifies the node by it. */
  readonly port: number;
  /** The root shell. Accessing it throws while the node is powered off. */
  readonly shell: GuestShell;
  readonly console: SerialSession;
  /** Powers the node on and waits until it is in service. If a document is given, the node is claimed with it first. */
  readonly switchOn: (document?: string) => Promise<NodeAnswer>;
  /** Powers the node on for the first time and claims it. It then waits for a document. */
  readonly claim: () => Promise<void>;
  /** Powers on a node that has been claimed, and does not wait until it is in service. */
  readonly powerOn: () => Promise<void>;
  /** Cuts the power. Writes that the guest had not yet sent to its disks are lost. */
  readonly cut: () => Promise<void>;
  /** Connects or disconnects a network interface's link. */
  readonly setLink: Vm["setLink"];
  /** Writes a file into the operator's directory and returns its path. */
  readonly file: (name: string, text: string) => string;
  /** Lists the node's operations, newest first. */
  readonly operations: () => Promise<readonly Operation[]>;
  /** Polls like `until`, with a timeout that suits an emulated VM. */
  readonly until: <T>(what: string, probe: () => Promise<T | undefined | false>) => Promise<T>;
  readonly close: () => Promise<void>;
}

type NodeVmOptions = Pick<
  VmOptions,
  | "name"
  | "architecture"
  | "cpus"
  | "firmwareVars"
  | "hostPorts"
  | "disks"
  | "extraNicMacs"
  | "sharedLog"
  | "canWatchdogReset"
>;

/** Creates a node that is powered off. `disks` are attached in addition to the system disk. */
export async function openSingleVmNode(
  image: TestImage,
  { disks = [], ...options }: NodeVmOptions,
): Promise<SingleVmNode> {
  const operator = await createTestCctlUser();
  return openVmNodeOnDisks(
    { ...options, disks: [await createSystemDiskOverlay(image, operator.directory), ...disks] },
    operator,
  );
}

/** Creates a powered-off node from disks that already hold a system. Closing it also disposes of the operator. */
export async function openVmNodeOnDisks(options: NodeVmOptions, operator: TestCctlUser): Promise<SingleVmNode> {
  const { name } = options;
  const hostPorts = { ...options.hostPorts, 7443: await findFreePort() };
  const machine = { ...options, memoryMiB: 1536, forwards: Object.keys(hostPorts).map(Number), hostPorts };
  let running: Vm | undefined;
  const vm = (): Vm => {
    if (running === undefined) throw new Error(`${name} is switched off, or did not come into service`);
    return running;
  };
  const start = async (isClaiming: boolean, document?: string): Promise<void> => {
    running = await startVm(machine);
    // Nothing may be sent to the shell's port before the console is up, because GRUB would read it.
    if (isClaiming) await operator.enroll(running, "node1", BOOT_TIMEOUT_MS, document);
    await running.shell.waitReady(BOOT_TIMEOUT_MS);
    await markClockSynchronized(running.shell);
  };
  return {
    operator,
    port: machine.hostPorts[7443],
    get shell() {
      return vm().shell;
    },
    get console() {
      return vm().console;
    },
    switchOn: async (document) => {
      await start(document !== undefined, document);
      return operator.waitInService("node1", IN_SERVICE_LIMIT_MS);
    },
    claim: () => start(true),
    powerOn: () => start(false),
    setLink: (isUp, card) => vm().setLink(isUp, card),
    cut: async () => {
      await vm().kill();
      await vm().stop();
      running = undefined;
    },
    file: (filename, text) => {
      const path = join(operator.directory, filename);
      writeFileSync(path, text);
      return path;
    },
    operations: async () => {
      const result = await operator.cctl(["operations", "node1", "--output", "json"], 60_000);
      if (result.exitCode !== 0) return [];
      return (JSON.parse(result.stdout) as { readonly operations: readonly Operation[] }).operations;
    },
    until: (what, probe) => until(what, probe, { limitMs: POLL_TIMEOUT_MS, everyMs: 1500 }),
    close: async () => {
      await running?.stop();
      operator.dispose();
    },
  };
}
