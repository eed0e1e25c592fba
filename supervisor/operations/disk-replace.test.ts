import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import type { Disk, DiskIdentity, DiskInventory, OwnedStorage } from "../../lib/core/disk.ts";
import { ok } from "../../lib/core/result.ts";
import { parseDocument } from "../../config/load.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { createInMemoryState } from "../../state/open.ts";
import type { FakeHost } from "../../test/support/fake-host.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import type { DiskReplaceDependencies } from "./disk-replace.ts";
import { startDiskReplacement, inspectAndPlanDiskReplacement, resumeDiskReplacement } from "./disk-replace.ts";

// The timeout is long because one test simulates a power loss at each of several hundred calls.
setDefaultTimeout(60_000);

const uuid = "557c5b94:881be2de:bc5f369b:49d8761f";
const sizeBytes = 512 * 1024 * 1024;
const identity = (serial: string): DiskIdentity => ({ serial, sizeBytes });
const record: OwnedStorage = { kind: "raid", name: "data", uuid, disks: [identity("A"), identity("B")] };
const document = `role: single
cluster: { name: demo }
raid: [{ name: data, level: 1, devices: [{ serial: A }, { serial: B }], mountPoint: /srv/data }]
`;
const request = { array: "data", old: "B", new: "C", isWipeAllowed: true };

type MemberSlot = { slot: number | undefined; state: "in_sync" | "spare" | "faulty" };

/**
 * Fakes the md state that survives a power loss: the disks with their superblocks and signatures, and the mirror's
 * members.
 */
class FakeMdKernel {
  readonly disks = new Map([
    ["vda", { serial: "A", superblock: true, isOld: false }],
    ["vdb", { serial: "B", superblock: true, isOld: false }],
    ["vdc", { serial: "C", superblock: false, isOld: true }],
  ]);
  readonly seats = new Map<string, MemberSlot>([
    ["vda", { slot: 0, state: "in_sync" }],
    ["vdb", { slot: 1, state: "in_sync" }],
  ]);
  looks = 0;
  isChecking = false;
  leastActive = 2;

  get active(): number {
    return [...this.seats.values()].filter(({ state }) => state === "in_sync").length;
  }

  /** Advances a rebuild. After a few polls it completes and the replaced member is marked faulty. */
  look(): void {
    const busy = [...this.seats].find(([, { slot, state }]) => state === "spare" && slot !== undefined);
    if (busy === undefined || (this.looks += 1) % 4 !== 0) return;
    const [name, seat] = busy;
    for (const [other, each] of this.seats) if (other !== name && each.slot === seat.slot) each.state = "faulty";
    seat.state = "in_sync";
  }

  show(host: FakeHost): void {
    const letter = { in_sync: "", spare: "(S)", faulty: "(F)" } as const;
    const list = [...this.seats].map(([name, { slot, state }], at) => {
      return `${name}[${at}]${state === "spare" && slot !== undefined ? "" : letter[state]}`;
    });
    const isBusy = [...this.seats.values()].some(({ slot, state }) => state === "spare" && slot !== undefined);
    const action = this.isChecking ? "check" : "recovery";
    const bar = isBusy || this.isChecking ? `      [==>..]  ${action} = 12.0% (1/2) finish=1min speed=1K/sec\n` : "";
    host.put(
      "/proc/mdstat",
      `md127 : active raid1 ${list.join(" ")}\n      1 blocks super 1.2 [2/${Math.min(2, this.active)}] [UU]\n${bar}`,
    );
    for (const name of this.disks.keys()) host.put(`/sys/class/block/${name}/diskseq`, "1\n");
    for (const [name, { slot, state }] of this.seats) {
      host.put(`/sys/block/md127/md/dev-${name}/state`, `${state}\n`);
      host.put(`/sys/block/md127/md/dev-${name}/slot`, `${slot ?? "none"}\n`);
    }
    this.leastActive = Math.min(this.leastActive, this.active);
  }

  mdadm(argv: readonly string[]): string | { readonly exitCode: number; readonly stderr: string } {
    const mdadmError = (stderr: string) => ({ exitCode: 1, stderr: `mdadm: ${stderr}\n` });
    const name = argv.at(-1)?.replace("/dev/", "") ?? "";
    const disk = this.disks.get(name);
    if (argv.includes("--detail")) {
      this.look();
      return `MD_UUID=${uuid}\nMD_DEVICES=2\nMD_NAME=any:data\n            Events : 34\n`;
    }
    if (argv.includes("--examine"))
      return disk?.superblock === true ? `MD_UUID=${uuid}\n` : mdadmError("no superblock");
    if (argv.includes("--remove") && (name === "failed" || name === "detached")) return "";
    if (disk === undefined) return mdadmError(`no ${name}`);
    const seat = this.seats.get(name);
    if (argv.includes("--zero-superblock")) {
      if (seat !== undefined) return mdadmError("device is busy");
      disk.superblock = false;
    } else if (argv.includes("--add")) {
      if (disk.superblock) return mdadmError("not performing --add as that would convert it in to a spare");
      if (disk.isOld) return mdadmError("it holds data");
      disk.superblock = true;
      this.seats.set(name, { slot: undefined, state: "spare" });
    } else if (argv.includes("--replace")) {
      const leaving = this.seats.get(argv[3]?.replace("/dev/", "") ?? "");
      if (seat?.state !== "spare" || leaving?.state !== "in_sync") return mdadmError("not a spare");
      if (this.isChecking) return mdadmError("device is busy");
      seat.slot = leaving.slot;
    } else if (argv.includes("--remove")) {
      if (seat?.state === "in_sync") return mdadmError("hot remove failed: device is busy");
      this.seats.delete(name);
    }
    return "";
  }
}

interface Fixture {
  readonly host: FakeHost;
  readonly kernel: FakeMdKernel;
  readonly state: NodeStateStore;
  readonly replacing: DiskReplaceDependencies;
}

function setUp(): Fixture {
  const kernel = new FakeMdKernel();
  const host: FakeHost = fakeHost({
    programs: {
      mdadm: ({ argv }) => {
        const output = kernel.mdadm(argv);
        kernel.show(host);
        return output;
      },
      lsblk: () =>
        JSON.stringify({
          blockdevices: [...kernel.disks].map(([name, { serial }]) => {
            return { path: `/dev/${name}`, kname: name, type: "disk", size: sizeBytes, serial };
          }),
        }),
      udevadm: () => "",
      blkid: () => ({ exitCode: 2 }),
      sync: () => "",
      wipefs: ({ argv }) => {
        const disk = kernel.disks.get(argv.at(-1)?.replace("/dev/", "") ?? "");
        if (argv.includes("-a") && disk !== undefined) disk.isOld = false;
        const found = disk?.isOld === true ? [{ type: "ext4", offset: "0x438" }] : [];
        return argv.includes("-J") && found.length > 0 ? JSON.stringify({ signatures: found }) : "";
      },
    },
  });
  kernel.show(host);
  const state = createInMemoryState();
  const stored = state.documents.add({ text: document, atMs: 1, requester: { kind: "document" }, origin: "apply" });
  const recorded = { hostname: "n", machineId: "m", addresses: {}, k0sVersion: "v1", inputHash: "h" } as const;
  state.baseline.set({
    document: stored,
    ...recorded,
    renderVersion: RENDER_VERSION,
    secretFingerprints: {},
    rendered: {},
    atMs: 1,
  });
  state.owned.put(record);
  // This encrypted volume is on top of the array.
  state.owned.put({ ...record, kind: "luks", name: "secret", uuid: "v" });
  const replacing: DiskReplaceDependencies = {
    host,
    state,
    version: "1",
    parse: (text, nowMs) => parseDocument(text, { nowMs }),
    inventory: async () => ok(inventoryOf(kernel)),
    identities: async () => new Map([...kernel.disks].map(([name, { serial }]) => [name, identity(serial)])),
    emit: () => {},
  };
  return { host, kernel, state, replacing };
}

function inventoryOf(kernel: FakeMdKernel): DiskInventory {
  const disks = [...kernel.disks].map(([name, { serial, superblock, isOld }]): Disk => {
    const path = `/dev/${name}`;
    const where = "the whole disk";
    return {
      path,
      links: [],
      identity: identity(serial),
      sizeBytes,
      logicalSectorBytes: 512,
      physicalSectorBytes: 512,
      bus: "virtio",
      type: "ssd",
      isRemovable: false,
      isReadOnly: false,
      partitions: [],
      signatures: superblock
        ? [{ type: "linux_raid_member", device: path, where, uuid }]
        : isOld
          ? [{ type: "ext4", device: path, where }]
          : [],
      users: kernel.seats.has(name) ? [{ kind: "md", name: "md127", isBusy: true }] : [],
      isBootMedium: false,
      isSystemDisk: false,
    };
  });
  return { disks, arrays: [], unknown: [] };
}

async function begin({ replacing }: Fixture): Promise<{ readonly ended: Promise<void> }> {
  const planned = await inspectAndPlanDiskReplacement(replacing, request);
  if (!planned.ok) throw new Error(planned.error.message);
  expect(planned.value.findings).toEqual([]);
  const started = startDiskReplacement(replacing, request, planned.value, { kind: "local" });
  if (started.kind !== "begun") throw new Error("busy");
  return started;
}

/** Returns the ports as a restarted daemon sees them, with the running operation abandoned. */
const portsAfterRestart = ({ replacing, state }: Fixture): DiskReplaceDependencies => ({
  ...replacing,
  state: {
    ...state,
    operations: {
      ...state.operations,
      abandoned: () => state.operations.list().filter(({ phase }) => phase === "running"),
    },
  },
});

function expectReplaced({ kernel, state }: Fixture): void {
  expect([...kernel.seats].map(([name, { slot, state: memberState }]) => `${name} ${slot} ${memberState}`)).toEqual([
    "vda 0 in_sync",
    "vdc 1 in_sync",
  ]);
  expect(kernel.disks.get("vdb")?.superblock).toBe(false);
  expect(state.owned.list()).toHaveLength(2);
  for (const { disks } of state.owned.list()) expect(disks.map(({ serial }) => serial)).toEqual(["A", "C"]);
  expect(state.operations.list().map(({ kind, phase }) => `${kind} ${phase}`)).toEqual(["disk-replace succeeded"]);
  expect(state.replacements.done()).toMatchObject([{ array: "data", old: { serial: "B" }, new: { serial: "C" } }]);
  expect(state.replacements.open()).toBeUndefined();
  expect(state.journal.intents().every(({ closedAtMs }) => closedAtMs !== undefined)).toBe(true);
  // The mirror never had fewer than two complete copies.
  expect(kernel.leastActive).toBe(2);
}

describe("replacing a disk in an array", () => {
  test("stops a running scrub and completes", async () => {
    const machine = setUp();
    machine.kernel.isChecking = true;
    machine.kernel.show(machine.host);
    machine.host.programs.set("tee", ({ argv, stdinText }) => {
      if (argv[1] === "/sys/block/md127/md/sync_action" && stdinText === "idle\n") machine.kernel.isChecking = false;
      return "";
    });
    const { ended } = await begin(machine);
    await ended;
    expectReplaced(machine);
  });

  test("keeps the old disk active until the new one is in sync", async () => {
    const machine = setUp();
    await (
      await begin(machine)
    ).ended;
    expectReplaced(machine);
    const steps = machine.state.operations.list()[0]?.steps.map(({ id, state }) => `${id} ${state}`);
    expect(steps).toEqual([
      "raid:data:replace:1:wipe done",
      "raid:data:replace:1:add done",
      "raid:data:replace:1:rebuild done",
      "raid:data:replace:1:retire done",
    ]);
    expect(machine.state.events.last().map(({ kind }) => kind)).toEqual(["disk-replaced"]);
  });

  test("is refused while another operation is running", async () => {
    const machine = setUp();
    const planned = await inspectAndPlanDiskReplacement(machine.replacing, request);
    if (!planned.ok) throw new Error(planned.error.message);
    const busy = setUp();
    busy.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    expect(startDiskReplacement(busy.replacing, request, planned.value, { kind: "local" }).kind).toBe("busy");
    expect(busy.state.replacements.open()).toBeUndefined();
  });

  test("fails with a reason and leaves the record unchanged if the new disk dies during the rebuild", async () => {
    const machine = setUp();
    const { kernel, host, state } = machine;
    const { ended } = await begin(machine);
    host.programs.set("mdadm", ({ argv }) => {
      const seat = kernel.seats.get("vdc");
      if (seat?.slot !== undefined) seat.state = "faulty";
      const output = kernel.mdadm(argv);
      kernel.show(host);
      return output;
    });
    await ended;
    expect(state.operations.list()[0]?.phase).toBe("failed");
    expect(state.operations.list()[0]?.failureReason).toContain(
      "the replacement disk /dev/vdc for array data has failed",
    );
    expect(state.owned.list()).toContainEqual(record);
    expect([state.replacements.open(), state.replacements.done()]).toEqual([undefined, []]);
    expect(kernel.leastActive).toBe(2);
  });

  test("resumes after an interruption even if the daemon starts before the array", async () => {
    const machine = setUp();
    const { host, kernel } = machine;
    const planned = await inspectAndPlanDiskReplacement(machine.replacing, request);
    if (!planned.ok) throw new Error(planned.error.message);
    host.dieAt(1, "before");
    const started = startDiskReplacement(machine.replacing, request, planned.value, { kind: "local" });
    if (started.kind !== "begun") throw new Error("busy");
    await started.ended;
    host.crash();
    host.put("/proc/mdstat", "");
    const sleep = async (): Promise<void> => kernel.show(host);
    await resumeDiskReplacement({ ...portsAfterRestart(machine), host: { ...host, clock: { ...host.clock, sleep } } });
    expectReplaced(machine);
  });

  test("resumes and reaches the same end state after a power loss at any call", async () => {
    let powerLosses = 0;
    for (const when of ["before", "after"] as const) {
      for (let call = 1; ; call += 1) {
        const machine = setUp();
        const { host, kernel, state } = machine;
        const planned = await inspectAndPlanDiskReplacement(machine.replacing, request);
        if (!planned.ok) throw new Error(planned.error.message);
        host.dieAt(call, when);
        const started = startDiskReplacement(machine.replacing, request, planned.value, { kind: "local" });
        if (started.kind !== "begun") throw new Error("busy");
        await started.ended;
        if (state.replacements.open() === undefined) break;
        powerLosses += 1;
        host.crash();
        kernel.show(host);
        await resumeDiskReplacement(portsAfterRestart(machine));
        expectReplaced(machine);
      }
    }
    expect(powerLosses).toBeGreaterThan(50);
  });
});
