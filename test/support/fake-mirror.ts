/** A fake machine with the two disks of a mirrored system. */
import { MBR_ACTIVE_ENTRY, MBR_ACTIVE_ENTRY_OFFSET } from "../../boot/loader.ts";
import { MIRRORED_PARTITION_ROLES } from "../../boot/uuids.ts";
import type { FakeMemberState, SimulatedBlockLayer } from "./fake-disks/block-layer.ts";
import { toLatin1 } from "./fake-disks/mounts.ts";
import { createDiskPrograms } from "./fake-disks/programs.ts";
import { publishDevices } from "./fake-disks/publish.ts";
import {
  createSystemDisks,
  createSystemTable,
  getSystemPartition,
  MIRROR_INSTALLATION_ID,
} from "./fake-disks/system-disks.ts";
import type { UnflushedWriteFate, VolatileDisk } from "./fake-disks/volatile-disk.ts";
import { fakeHost } from "./fake-host.ts";

export type FakeMirrorDisk = ReturnType<typeof setUpDisk>;
export type FakeMirror = ReturnType<typeof fakeMirror>;

/** Puts a boot loader on a system disk, and returns the means to inspect and change that disk. */
function setUpDisk(machine: SimulatedBlockLayer, disk: VolatileDisk, env: string) {
  let name = disk.serial;
  const [bios, esp] = [getSystemPartition(machine, name, "bios"), getSystemPartition(machine, name, "esp")];
  const members = MIRRORED_PARTITION_ROLES.map((role) => getSystemPartition(machine, name, role));
  const memberName = (at: number): string => `${name}${members[at]?.partition?.number}`;
  disk.put("0:raw+0", "boot code");
  bios.put("raw+0", "core");
  const id = `set installation=${MIRROR_INSTALLATION_ID}\n`;
  esp.putFilesystem({ type: "vfat" }, { "EFI/BOOT/BOOTX64.EFI": "shim", "corium/id.cfg": id, "corium/env": env });
  return {
    bios,
    esp,
    /** The ID from which the original partition UUIDs are derived. */
    installation: bios.parents[0]?.table?.guid ?? "",
    get name() {
      return name;
    },
    get stateLabel() {
      return getSystemPartition(machine, name, "state").partition?.name;
    },
    /** The md state of the disk's member partitions. If they differ, all states are listed. */
    get state(): string {
      return [...new Set(machine.arrays.map((array, at) => array.members.get(memberName(at)) ?? "out"))].join();
    },
    set state(state: FakeMemberState | "out") {
      for (const [at, array] of machine.arrays.entries())
        if (state === "out") array.members.delete(memberName(at));
        else array.members.set(memberName(at), state);
    },
    get code() {
      return disk.read("0:raw+0") as string;
    },
    set code(code) {
      disk.put("0:raw+0", code);
    },
    get core() {
      return bios.read<string>("raw+0");
    },
    set core(core) {
      bios.put("raw+0", core);
    },
    get hasActiveFlag() {
      return disk.read(`0:raw+${MBR_ACTIVE_ENTRY_OFFSET}`) !== undefined;
    },
    set hasActiveFlag(isSet) {
      disk.put(`0:raw+${MBR_ACTIVE_ENTRY_OFFSET}`, isSet ? toLatin1(MBR_ACTIVE_ENTRY) : null);
    },
    /** Records that the disk was started without the other one. */
    markAsRunAlone: () => members.forEach((member) => member.put("md", { ...member.md, hasRunAlone: true })),
    pull: () => machine.attached.delete(disk),
    plugIn: (newName: string) => machine.attach(disk, (name = newName)),
    /** Turns this into a new disk that is partitioned and otherwise blank. */
    replace(newName: string, diskId: string, stateLabel?: string): void {
      Object.assign(this, { state: "out", code: "", core: "" });
      for (const partition of [esp, ...members]) machine.clearSignatures(partition);
      disk.put("0:table", createSystemTable(diskId, stateLabel));
      this.plugIn(newName);
    },
  };
}

export function fakeMirror(env: string, onCall?: () => void) {
  const machine = createSystemDisks(true);
  const host = fakeHost({ keptEtc: null, ...(onCall && { onCall }), programs: createDiskPrograms(machine) });
  const show = (): void => publishDevices(machine, host);
  show();
  return {
    host,
    machine,
    disks: machine.disks.map((disk) => setUpDisk(machine, disk, env)) as [FakeMirrorDisk, FakeMirrorDisk],
    /** Updates the fake sysfs and /dev after a test has changed the disks. */
    show,
    /** Returns true once every array is writable, which lets a resync proceed. */
    isCopying: () => machine.arrays.every(({ isAutoReadOnly }) => !isAutoReadOnly),
    reboot: (remains?: () => UnflushedWriteFate): void => {
      machine.restart(remains);
      host.boot();
      show();
    },
  };
}
