/**
 * Fakes the util-linux, udev and mkfs commands that the steps in disks/ and the disk inventory call, on the simulated
 * block layer.
 */
import type { ExecResult } from "../../lib/core/ports.ts";
import type { FakeHost, FakeProgram } from "../support/fake-host.ts";
import type { SimulatedBlockLayer, FakeBlockDevice, FakeBlockTools } from "./block-machine.ts";
import {
  flushDevice,
  MD_SUPERBLOCK_OFFSET_BYTES,
  readFakeMdSuperblock,
  readDeviceArea,
  readFakeSuperblock,
  readFakePartitionTable,
  writeDeviceArea,
} from "./block-machine.ts";

export const failedExecResult = (stderr: string, exitCode = 1): Partial<ExecResult> => ({
  exitCode,
  stderr: `${stderr}\n`,
});

export const lastArgument = (argv: readonly string[]): string => argv.at(-1) ?? "";

/**
 * Creates a fake program that operates on the device named by its last argument, and fails if that device does not
 * exist.
 */
export const createFakeDeviceTool =
  (
    machine: SimulatedBlockLayer,
    work: (device: FakeBlockDevice, argv: readonly string[], fake: FakeHost) => string | Partial<ExecResult>,
  ): FakeProgram =>
  ({ argv }, fake) => {
    const path = lastArgument(argv).split(" ")[0] ?? "";
    const device = machine.find(path);
    if (device === undefined) return failedExecResult(`${argv[0]}: cannot open ${path}: No such file or directory`);
    const output = work(device, argv, fake);
    return output;
  };

/**
 * Flushes the device as a tool does just before it exits, unless a power loss interrupts it or tools are set not to
 * flush.
 */
export function flushAtToolExit(machine: SimulatedBlockLayer, device: FakeBlockDevice, fake: FakeHost): void {
  if (!fake.isTearing && !machine.isLazy) flushDevice(device);
}

interface Signature {
  readonly type: string;
  readonly offset: string;
  readonly uuid?: string;
  readonly label?: string;
}

function listSignatures(device: FakeBlockDevice): readonly Signature[] {
  const [disk] = device.disks;
  const found: Signature[] = [];
  if (device.type === "disk" && disk !== undefined) {
    if (disk.read("0:pmbr") === true) found.push({ type: "PMBR", offset: "0x1fe" });
    for (const [name, offset] of [
      ["0:table", "0x200"],
      ["end:table", "0x1ffffe00"],
    ] as const)
      if (typeof disk.read(name) === "object" && disk.read(name) !== null) found.push({ type: "gpt", offset });
  }
  const member = readFakeMdSuperblock(device);
  if (member !== undefined) {
    const uuid = member.uuid.replaceAll(":", "");
    const dashed = uuid.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5");
    found.push({ type: "linux_raid_member", offset: "0x1000", uuid: dashed, label: member.name });
  }
  const fs = readFakeSuperblock(device);
  if (fs !== undefined) found.push({ offset: "0x438", ...fs });
  return found;
}

/** Erases the signatures that wipefs, mkfs and sfdisk remove. */
export function clearFakeDeviceSignatures(device: FakeBlockDevice): void {
  for (const what of ["super", ...(device.type === "disk" ? ["pmbr", "table"] : [])])
    if (readDeviceArea(device, what) !== undefined) writeDeviceArea(device, what, { value: null });
  const [disk] = device.disks;
  if (readFakeMdSuperblock(device) !== undefined)
    disk?.write(`${device.base + MD_SUPERBLOCK_OFFSET_BYTES}:md`, { value: null });
  if (device.type === "disk" && disk?.read("end:table") !== undefined) disk?.write("end:table", { value: null });
}

function blkid(device: FakeBlockDevice): string | Partial<ExecResult> {
  const [disk] = device.disks;
  const lines: string[] = [];
  const table = device.type === "disk" && disk?.read("0:pmbr") === true ? readFakePartitionTable(disk) : undefined;
  const [content] = listSignatures(device).filter(({ type }) => type !== "PMBR" && type !== "gpt");
  if (content !== undefined) {
    lines.push(...(content.uuid === undefined ? [] : [`UUID=${content.uuid}`]));
    lines.push(...(content.label === undefined ? [] : [`LABEL=${content.label}`]), `TYPE=${content.type}`);
  }
  if (table !== undefined) lines.push(`PTUUID=${table.guid}`, "PTTYPE=gpt");
  return lines.length === 0 ? { exitCode: 2 } : `${lines.join("\n")}\n`;
}

function lsblkNode(machine: SimulatedBlockLayer, device: FakeBlockDevice): unknown {
  const part = machine.partitionOf(device);
  const children = machine
    .devices()
    .filter(
      (each) =>
        (each.type === "part" && device.type === "disk" && each.disks[0] === device.disks[0]) ||
        (each.kernelName === machine.holderOf(device)?.kernelName && each.type === "raid1"),
    );
  return {
    path: device.path,
    kname: device.kernelName,
    type: device.type,
    size: device.sizeBytes,
    "log-sec": 512,
    "phy-sec": 512,
    serial: device.type === "disk" ? device.disks[0]?.serial : null,
    subsystems: "block:virtio:pci",
    mountpoints: machine.mounts.filter((mount) => mount.device.path === device.path).map(({ point }) => point),
    partn: device.type === "part" ? Number(/\d+$/.exec(device.kernelName)?.[0]) : null,
    partuuid: part?.uuid ?? null,
    partlabel: part?.name ?? null,
    ...(children.length === 0 ? {} : { children: children.map((child) => lsblkNode(machine, child)) }),
  };
}

export function createFakeDiskTools(machine: SimulatedBlockLayer): FakeBlockTools {
  const mkfs = (type: string, read: (argv: readonly string[]) => { uuid?: string; label?: string }): FakeProgram =>
    createFakeDeviceTool(machine, (device, argv, fake) => {
      if (machine.isBusy(device)) return failedExecResult(`${device.path} is in use`);
      clearFakeDeviceSignatures(device);
      machine.makeFilesystem(device, { type, ...read(argv) });
      flushAtToolExit(machine, device, fake);
      return "";
    });
  const optionValue = (argv: readonly string[], option: string): string => argv[argv.indexOf(option) + 1] ?? "";
  const relabel = (labelOf: (argv: readonly string[]) => string): FakeProgram => {
    const run = (device: FakeBlockDevice, label: string, fake: FakeHost): string | Partial<ExecResult> => {
      const found = readFakeSuperblock(device);
      if (found === undefined) return failedExecResult("Bad magic number in super-block");
      writeDeviceArea(device, "super", { value: { ...found, label } });
      flushAtToolExit(machine, device, fake);
      return "";
    };
    return ({ argv }, fake) => {
      const device = argv.map((word) => machine.find(word)).find((each) => each !== undefined);
      return device === undefined ? failedExecResult("No such file or directory") : run(device, labelOf(argv), fake);
    };
  };
  return {
    udevadm: ({ argv }, fake) => {
      machine.publish(fake);
      if (argv[1] !== "info") return "";
      const device = machine.find(lastArgument(argv).replace("--name=", ""));
      const [disk] = device?.disks ?? [];
      if (disk === undefined) return failedExecResult("device not found");
      return `DEVLINKS=/dev/disk/by-id/virtio-${disk.serial}\nID_SERIAL_SHORT=${disk.serial}\n`;
    },
    lsblk: ({ argv }) => {
      // `lsblk -ndo PKNAME` prints the disk that a partition is on.
      if (argv.includes("-ndo")) return `${machine.find(lastArgument(argv))?.kernelName.replace(/\d+$/, "") ?? ""}\n`;
      const disks = machine.devices().filter(({ type }) => type === "disk");
      return JSON.stringify({ blockdevices: disks.map((device) => lsblkNode(machine, device)) });
    },
    wipefs: createFakeDeviceTool(machine, (device, argv, fake) => {
      if (argv.includes("-J")) {
        const signatures = listSignatures(device).map(({ offset, type, uuid, label }) => ({
          offset,
          type,
          uuid,
          label,
        }));
        return JSON.stringify({ signatures });
      }
      if (machine.isBusy(device))
        return failedExecResult(`wipefs: error: ${device.path}: probing failed: Device or resource busy`);
      clearFakeDeviceSignatures(device);
      flushAtToolExit(machine, device, fake);
      for (const disk of device.type === "disk" ? device.disks : []) machine.readTable(disk);
      machine.publish(fake);
      return "";
    }),
    blkid: createFakeDeviceTool(machine, (device, argv) => {
      const offset = argv.indexOf("-O");
      return blkid(
        offset === -1 ? device : { ...device, type: "inside", base: device.base + Number(argv[offset + 1]) },
      );
    }),
    "mkfs.ext4": mkfs("ext4", (argv) => ({
      uuid: optionValue(argv, "-U"),
      ...(argv.includes("-L") ? { label: optionValue(argv, "-L") } : {}),
    })),
    "mkfs.xfs": mkfs("xfs", (argv) => ({ uuid: optionValue(argv, "-m").replace("uuid=", "") })),
    "mkfs.vfat": mkfs("vfat", (argv) => ({ uuid: optionValue(argv, "-i"), label: optionValue(argv, "-n") })),
    tune2fs: relabel((argv) => optionValue(argv, "-L")),
    xfs_admin: relabel((argv) => optionValue(argv, "-L")),
    e2label: relabel(lastArgument),
    // Syncing a device node only flushes the disk, because its pages reached the disk when the writing tool exited.
    sync: createFakeDeviceTool(machine, (device, _argv, fake) => {
      if (!fake.isTearing) flushDevice(device);
      return "";
    }),
    findmnt: () =>
      JSON.stringify({
        filesystems: machine.mounts.map(({ device, point, type }) => ({
          target: point,
          source: device.path,
          fstype: type,
          uuid: readFakeSuperblock(device)?.uuid,
        })),
      }),
    chattr: () => "",
  };
}
