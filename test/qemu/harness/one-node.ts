/**
 * One machine through its life as a node: an overlay of the installed disk, claimed as `node1` when it is first switched on,
 * cut and switched on again off the same disks.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeAnswer } from "../../../api/wire.ts";
import type { Operation } from "../../../state/model.ts";
import { until } from "../../../sandbox/until.ts";
import type { TestImage } from "./image.ts";
import { synchronizeClock } from "./inside.ts";
import { installedSystem } from "./installed.ts";
import { openOperator, type Operator } from "../../../sandbox/qemu/node.ts";
import type { VmOptions } from "../../../sandbox/qemu/options.ts";
import type { Serial } from "../../../sandbox/qemu/serial.ts";
import type { Shell } from "../../../sandbox/qemu/shell.ts";
import { freePort, startVm, type Vm } from "../../../sandbox/qemu/vm.ts";

const BOOT_MS = 600_000;
const SERVICE_MS = 900_000;
const SLOW_MS = 600_000;

export interface OneNode {
  readonly operator: Operator;
  /** The port of its API, on this machine; the same at each start: cctl knows the node by it. */
  readonly port: number;
  /** Throws while it is switched off. */
  readonly shell: Shell;
  readonly console: Serial;
  /** Until it is in service; with a document it is claimed and given that one. */
  readonly switchOn: (document?: string) => Promise<NodeAnswer>;
  /** Switches it on for the first time and claims it: it waits for a document. */
  readonly claim: () => Promise<void>;
  /** Power off at once: what it had not yet sent to its disks is lost. */
  readonly cut: () => Promise<void>;
  /** Pulls the cable of a card, or plugs it in. */
  readonly setLink: Vm["setLink"];
  /** A document in the operator's folder: its path. */
  readonly file: (name: string, text: string) => string;
  /** The newest first. */
  readonly operations: () => Promise<readonly Operation[]>;
  /** As `until`, for as long as an emulated machine may take. */
  readonly until: <T>(what: string, look: () => Promise<T | undefined | false>) => Promise<T>;
  readonly close: () => Promise<void>;
}

type Machine = Pick<VmOptions, "name" | "disks" | "cards" | "sharedLog" | "canWatchdogReset">;

/** A node that is not switched on yet. `disks`: beside the system's. */
export async function openOneNode(image: TestImage, { disks = [], ...options }: Machine): Promise<OneNode> {
  const operator = await openOperator();
  return openNodeOn({ ...options, disks: [await installedSystem(image, operator.directory), ...disks] }, operator);
}

/** The same on disks that have a system already. Closing it disposes of the operator. */
export async function openNodeOn(options: Machine, operator: Operator): Promise<OneNode> {
  const { name } = options;
  const machine = {
    ...options,
    memoryMiB: 1536,
    forwards: [7443],
    hostPorts: { 7443: await freePort() },
  };
  let running: Vm | undefined;
  const vm = (): Vm => {
    if (running === undefined) throw new Error(`${name} is switched off, or did not come into service`);
    return running;
  };
  const start = async (isClaiming: boolean, document?: string): Promise<void> => {
    running = await startVm(machine);
    // Nothing is typed on the shell's port before the console is up: GRUB would read it.
    if (isClaiming) await operator.enroll(running, "node1", BOOT_MS, document);
    await running.shell.waitReady(BOOT_MS);
    await synchronizeClock(running.shell);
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
      return operator.waitInService("node1", SERVICE_MS);
    },
    claim: () => start(true),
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
      const ran = await operator.cctl(["operations", "node1", "--output", "json"], 60_000);
      if (ran.exitCode !== 0) return [];
      return (JSON.parse(ran.stdout) as { readonly operations: readonly Operation[] }).operations;
    },
    until: (what, look) => until(what, look, { limitMs: SLOW_MS, everyMs: 1500 }),
    close: async () => {
      await running?.stop();
      operator.dispose();
    },
  };
}
