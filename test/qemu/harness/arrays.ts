/**
 * A test VM with arrays of every RAID level on sixteen disks of all kinds, and functions to inspect them from outside.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "bun:test";
import type { NodeAnswer } from "../../../api/wire.ts";
import type { EventRecord } from "../../../api/records.ts";
import { createRawImage } from "./disk.ts";
import type { TestImage } from "./image.ts";
import { markClockSynchronized } from "./inside.ts";
import { createSystemDiskOverlay } from "./installed.ts";
import type { TestCctlUser } from "../../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../../sandbox/qemu/options.ts";
import { findFreePort, startVm, type Vm } from "../../../sandbox/qemu/vm.ts";

export type ArrayStatusEntry = NodeAnswer["storage"]["arrays"][number];

export const TEST_ARRAY_NAMES = ["stripe", "mirror", "parity", "double", "tens"] as const;

/** This timeout only catches hangs; an emulated VM gets little CPU time next to others. */
const LIMIT_MS = 600_000;

export interface RaidTestMachine {
  /** The running machine. */
  readonly vm: Vm;
  readonly document: string;
  readonly data: readonly VmDiskOptions[];
  /** An unused disk that can replace a member. */
  readonly fresh: VmDiskOptions;
  /** The node's name in cctl. */
  readonly node: string;
  /**
   * Starts the VM. Kernel device names follow the order of `disks`. The second installation has its own system disk.
   */
  start(name: string, disks: readonly VmDiskOptions[], installation?: "first" | "second"): Promise<Vm>;
  /** Shuts the VM down with its power button. */
  switchOff(): Promise<void>;
  /** Enrolls the node with this document, and waits until it is in service and every array is healthy. */
  enter(document: string): Promise<void>;
  /** Waits until the array satisfies the predicate. The timeout error includes the array's last state. */
  waitArray(name: string, predicate: (array: ArrayStatusEntry) => boolean): Promise<ArrayStatusEntry>;
  events(): Promise<readonly EventRecord[]>;
  /** Waits for an event of this kind whose message matches the pattern. */
  waitEvent(kind: string, pattern: RegExp): Promise<EventRecord>;
  /** Writes random data to each array and records its checksums. */
  write(): Promise<void>;
  /** Expects each array to be mounted and to hold the data that `write` wrote. */
  expectContent(): Promise<void>;
  dispose(): Promise<void>;
}

export const isArrayFullyHealthy = (each: ArrayStatusEntry): boolean =>
  each.state === "healthy" && each.active === each.expected;

export const findArrayMemberState = (each: ArrayStatusEntry, serial: string): string | undefined =>
  each.members?.find((member) => member.serial === serial)?.state;

export async function createRaidTestMachine(image: TestImage, operator: TestCctlUser): Promise<RaidTestMachine> {
  const directory = mkdtempSync(join(tmpdir(), "corium-raid-"));
  const { data, fresh } = makeDisks(directory);
  // Each installation keeps its port across starts, because cctl identifies a node by its address.
  const systems = {
    first: {
      disk: await createSystemDiskOverlay(image, join(directory, "first")),
      port: await findFreePort(),
      node: "node1",
    },
    second: {
      disk: await createSystemDiskOverlay(image, join(directory, "second")),
      port: await findFreePort(),
      node: "again",
    },
  };
  let { node } = systems.first;
  let started: Vm | undefined;
  let written = "";
  const vm = (): Vm => {
    if (started === undefined) throw new Error("the machine was not started");
    return started;
  };
  const arrays = async (): Promise<readonly ArrayStatusEntry[]> => (await operator.status(node))?.storage.arrays ?? [];
  const digests = (): Promise<string> =>
    vm().shell.must(
      `for name in ${TEST_ARRAY_NAMES.join(" ")}; do
         mountpoint -q /srv/$name || echo "$name is not mounted"
         sha256sum /srv/$name/content
       done`,
      LIMIT_MS,
    );
  const until = async <T>(probe: () => Promise<T | undefined>, failure: () => Promise<string>): Promise<T> => {
    const deadline = performance.now() + LIMIT_MS;
    for (;;) {
      const found = await probe();
      if (found !== undefined) return found;
      if (performance.now() > deadline) throw new Error(await failure());
      await Bun.sleep(3000);
    }
  };
  const machine: RaidTestMachine = {
    get vm() {
      return vm();
    },
    get node() {
      return node;
    },
    document: renderRaidDocument(data),
    data,
    fresh,
    start: async (name, disks, installation = "first") => {
      await started?.stop();
      const system = systems[installation];
      ({ node } = system);
      started = await startVm({
        name,
        memoryMiB: 1536,
        disks: [system.disk, ...disks],
        forwards: [7443],
        hostPorts: { 7443: system.port },
      });
      await started.shell.waitReady(LIMIT_MS);
      return started;
    },
    switchOff: async () => {
      await vm().powerdown();
      await vm().waitExit(LIMIT_MS);
    },
    enter: async (document) => {
      await markClockSynchronized(vm().shell);
      await operator.enroll(vm(), node, LIMIT_MS, document);
      await operator.waitInService(node, 3 * LIMIT_MS);
      for (const name of TEST_ARRAY_NAMES) await machine.waitArray(name, isArrayFullyHealthy);
    },
    waitArray: (name, predicate) =>
      until(
        async () => (await arrays()).find((each) => each.name === name && predicate(each)),
        async () => `array ${name}: ${JSON.stringify((await arrays()).find((each) => each.name === name))}`,
      ),
    events: async () => {
      const text = await operator.must(["events", node, "--output", "json"], 120_000);
      const lines = text.split("\n").filter((line) => line.startsWith("{"));
      return lines.map((line) => JSON.parse(line) as EventRecord);
    },
    waitEvent: (kind, pattern) =>
      until(
        async () => {
          // A single slow response is not a failure; the next poll retries.
          const all = await machine.events().catch(() => []);
          return all.find((event) => event.kind === kind && pattern.test(event.message));
        },
        async () => {
          const lines = (await machine.events()).map((event) => `${event.kind}: ${event.message}`);
          return `no event ${kind} ${String(pattern)}:\n${lines.join("\n")}`;
        },
      ),
    write: async () => {
      await vm().shell.must(
        `for name in ${TEST_ARRAY_NAMES.join(" ")}; do head -c 8000000 /dev/urandom >/srv/$name/content; done; sync`,
        LIMIT_MS,
      );
      written = await digests();
      expect(written).not.toContain("not mounted");
    },
    expectContent: async () => {
      expect(await digests()).toBe(written);
    },
    dispose: async () => {
      await started?.stop();
      rmSync(directory, { recursive: true, force: true });
    },
  };
  return machine;
}

function makeDisks(directory: string): Pick<RaidTestMachine, "data" | "fresh"> {
  const disk = (serial: string, more: Partial<VmDiskOptions> = {}): VmDiskOptions => ({
    serial,
    path: createRawImage(join(directory, `${serial}.raw`), 96),
    ...more,
  });
  const scsi = { bus: "scsi" } as const;
  const large = { sectorBytes: 4096 } as const;
  return {
    data: [
      disk("stripe-a"),
      disk("stripe-b", { bus: "nvme" }),
      disk("mirror-a", scsi),
      disk("mirror-b", { bus: "nvme", isPullable: true }),
      disk("mirror-spare"),
      disk("parity-a", scsi),
      disk("parity-b", { isPullable: true }),
      disk("parity-c", scsi),
      disk("double-a", scsi),
      disk("double-b"),
      disk("double-c", scsi),
      disk("double-d"),
      disk("tens-a", { ...scsi, ...large }),
      disk("tens-b", large),
      disk("tens-c", { ...scsi, ...large }),
      disk("tens-d", large),
    ],
    fresh: disk("fresh", scsi),
  };
}

function renderRaidDocument(data: readonly VmDiskOptions[]): string {
  const array = (name: string, level: number): string => {
    const own = data.filter(({ serial }) => serial.startsWith(`${name}-`));
    const list = (isSpare: boolean): string =>
      own.flatMap(({ serial }) => (serial.endsWith("-spare") === isSpare ? [`{ serial: ${serial} }`] : [])).join(", ");
    return `  - name: ${name}
    level: ${level}
    devices: [${list(false)}]
    spares: [${list(true)}]
    mountPoint: /srv/${name}
    wipe: true
`;
  };
  return `role: single
cluster: { name: demo }
node: { name: node1 }
api: { enabled: true }
raid:
${array("stripe", 0)}${array("mirror", 1)}${array("parity", 5)}${array("double", 6)}${array("tens", 10)}`;
}
