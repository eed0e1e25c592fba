/**
 * Fakes sfdisk, dd, cp, mount and the other commands that an installation calls in addition to those of disks/, on the
 * simulated block layer.
 */
import { MBR_ACTIVE_ENTRY_OFFSET } from "../../boot/loader.ts";
import type { ExecRequest, ExecResult } from "../../lib/core/ports.ts";
import type { FakeHost, FakeNode, FakeProgram } from "../support/fake-host.ts";
import type {
  SimulatedBlockLayer,
  FakeBlockDevice,
  FakeMount,
  FakePartitionTable,
  FakeBlockTools,
} from "./block-machine.ts";
import {
  listFakeFilesystemFiles,
  flushDevice,
  isFilesystemIntact,
  readDeviceArea,
  readFakeSuperblock,
  readFakePartitionTable,
  TORN_WRITE,
  writeDeviceArea,
} from "./block-machine.ts";
import type { VolatileDisk } from "./volatile-disk.ts";
import {
  clearFakeDeviceSignatures,
  failedExecResult,
  lastArgument,
  createFakeDeviceTool,
  flushAtToolExit,
} from "./disk-tools.ts";

const SECTOR = 512;
const bytesOf = (text: string): Uint8Array => Buffer.from(text, "latin1");
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

/** Returns the mount that contains a path, and the path within that filesystem. */
function findMountFor(
  machine: SimulatedBlockLayer,
  path: string,
): { readonly mount: FakeMount; readonly inside: string } | undefined {
  for (const mount of machine.mounts) {
    const point = [mount.point, ...mount.aliases].find((each) => path.startsWith(`${each}/`));
    if (point !== undefined) return { mount, inside: path.slice(point.length) };
  }
  return undefined;
}

function writeFile(mount: FakeMount, inside: string, value: string | null, owner?: string): void {
  const run = readFakeSuperblock(mount.device)?.run;
  // A file that was written but not synced may be left with size 0.
  writeDeviceArea(mount.device, `file:${run}:${inside}`, { value, ...(value === null ? {} : { torn: "" }) }, owner);
}

/**
 * Applies a write made through the `Files` port to the simulated disk. The port syncs the file and its directory, so
 * everything that had already reached the disk becomes durable too.
 */
export function mirrorFileWriteToDisk(machine: SimulatedBlockLayer, path: string, node: FakeNode | undefined): void {
  const found = findMountFor(machine, path);
  if (found === undefined) return;
  const { mount, inside } = found;
  const value = node === undefined ? null : textOf(node.content);
  // FAT stores the size in the directory entry, and a rename writes a new entry. The port's syncs make the name durable
  // but leave the size to the next write-back (fs/fat/namei_vfat.c, vfat_rename).
  if (mount.type === "vfat" && value !== null) {
    writeFile(mount, inside, "");
    flushDevice(mount.device);
    writeFile(mount, inside, value, mount.point);
    return;
  }
  writeFile(mount, inside, value);
  flushDevice(mount.device);
}

/**
 * Writes a GPT in libfdisk's order (gpt_write_disklabel): the backup before the primary, and entries before header.
 * Each part is synced before the next.
 */
function writeTable(
  machine: SimulatedBlockLayer,
  device: FakeBlockDevice,
  table: FakePartitionTable,
  fake: FakeHost,
  isNew: boolean,
): void {
  const [disk] = device.disks;
  const stages = [
    ["end:table", TORN_WRITE],
    ["end:table", table],
    ["0:table", TORN_WRITE],
    ["0:table", table],
    ["0:pmbr", true],
  ] as const;
  for (const [name, value] of fake.isTearing ? stages.slice(0, machine.tearStage) : stages) {
    disk?.write(name, { value });
    // A new MBR overwrites everything else in its sector.
    if (name === "0:pmbr" && isNew) disk?.write("0:raw", { value: null });
    if (name === "0:pmbr") disk?.write(`0:raw+${MBR_ACTIVE_ENTRY_OFFSET}`, { value: null });
    disk?.flush();
  }
}

const gptWarning = (disk: VolatileDisk): string =>
  typeof disk.read("0:table") === "object"
    ? ""
    : "The primary GPT table is corrupt, but the backup appears OK, so that will be used.\n";

function parseScript(script: string): FakePartitionTable {
  const lines = script.split("\n").filter((line) => line.startsWith("start="));
  const field = (line: string, name: string): string => new RegExp(`\\b${name}="?([^",]+)`).exec(line)?.[1] ?? "";
  return {
    guid: /label-id: (\S+)/.exec(script)?.[1] ?? "",
    partitions: lines.map((line, at) => ({
      number: at + 1,
      startBytes: Number(field(line, "start")) * SECTOR,
      sizeBytes: Number(field(line, "size")) * SECTOR,
      type: field(line, "type"),
      uuid: field(line, "uuid"),
      name: field(line, "name"),
    })),
  };
}

const sfdiskJson = ({ guid, partitions }: FakePartitionTable): string =>
  JSON.stringify({
    partitiontable: {
      label: "gpt",
      id: guid.toUpperCase(),
      sectorsize: SECTOR,
      partitions: partitions.map(({ startBytes, sizeBytes, type, uuid, name }) => ({
        start: startBytes / SECTOR,
        size: sizeBytes / SECTOR,
        type: type.toUpperCase(),
        uuid: uuid.toUpperCase(),
        name,
      })),
    },
  });

function sfdisk(machine: SimulatedBlockLayer): FakeProgram {
  return ({ argv, stdinText }, fake) => {
    const device = argv.map((word) => machine.find(word)).find((each) => each !== undefined);
    const [disk] = device?.disks ?? [];
    if (device === undefined || disk === undefined) return failedExecResult("sfdisk: cannot open the disk");
    const found = disk.read("0:pmbr") === true ? readFakePartitionTable(disk) : undefined;
    if (argv.includes("--json"))
      return found === undefined
        ? failedExecResult("sfdisk: does not contain a recognized partition table")
        : { stdout: sfdiskJson(found), stderr: gptWarning(disk) };
    if (machine.isBusy(device)) return failedExecResult("sfdisk: This disk is currently in use");
    if (argv.includes("--part-label")) {
      if (found === undefined) return failedExecResult("sfdisk: no partition table");
      const [number, name = ""] = argv.slice(-2);
      const partitions = found.partitions.map((part) => (part.number === Number(number) ? { ...part, name } : part));
      writeTable(machine, device, { ...found, partitions }, fake, false);
    } else {
      const table = parseScript(stdinText);
      clearFakeDeviceSignatures(device);
      for (const { startBytes } of table.partitions)
        if (disk.read(`${startBytes}:super`) !== undefined) disk.write(`${startBytes}:super`, { value: null });
      if (!fake.isTearing || machine.tearStage > 0) disk.flush();
      writeTable(machine, device, table, fake, true);
    }
    if (!fake.isTearing) machine.readTable(disk);
    machine.publish(fake);
    return "";
  };
}

/** Returns the content of a device, a file or standard input (`-`). */
function readContent(
  machine: SimulatedBlockLayer,
  fake: FakeHost,
  request: ExecRequest,
  path: string,
  area = "raw",
): Uint8Array | undefined {
  const { stdin = "" } = request;
  if (path === "-") return typeof stdin === "string" ? bytesOf(stdin) : stdin instanceof Uint8Array ? stdin : undefined;
  const device = machine.find(path);
  if (device === undefined) return fake.node(path)?.content;
  const raw = readDeviceArea(device, area);
  return typeof raw === "string" ? bytesOf(raw) : undefined;
}

export function createFakeInstallTools(machine: SimulatedBlockLayer): FakeBlockTools {
  const option = (argv: readonly string[], name: string): string | undefined =>
    argv.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1);
  const copy = (fake: FakeHost, from: string, to: string): string | Partial<ExecResult> => {
    const node = fake.node(from);
    if (node === undefined) return failedExecResult(`cp: cannot stat '${from}': No such file or directory`);
    fake.put(to, node.content);
    const found = findMountFor(machine, to);
    if (found !== undefined) writeFile(found.mount, found.inside, textOf(node.content), found.mount.point);
    return "";
  };
  return {
    sfdisk: sfdisk(machine),
    dd: (request, fake) => {
      const { argv } = request;
      const to = option(argv, "of");
      // This is the check that a disk is readable, which simulated disks always are.
      if (to === "/dev/null") return "";
      if (to === undefined)
        return textOf(readContent(machine, fake, request, option(argv, "if") ?? "-") ?? new Uint8Array());
      const file = findMountFor(machine, to);
      if (file !== undefined) {
        const value = textOf(readContent(machine, fake, request, "-") ?? new Uint8Array());
        writeFile(file.mount, file.inside, value);
        fake.put(to, bytesOf(value));
        flushAtToolExit(machine, file.mount.device, fake);
        return "";
      }
      const device = machine.find(to);
      const content = readContent(machine, fake, request, option(argv, "if") ?? "-");
      if (device === undefined || content === undefined) return failedExecResult("dd: failed to open");
      // A write at an offset leaves the start of the device as it is.
      const seek = option(argv, "seek");
      writeDeviceArea(device, seek === undefined ? "raw" : `raw+${seek}`, { value: textOf(content), torn: TORN_WRITE });
      flushAtToolExit(machine, device, fake);
      return "";
    },
    cmp: (request, fake) => {
      const offset = option(request.argv, "--ignore-initial")?.split(":")[1];
      const area = offset === undefined ? "raw" : `raw+${offset}`;
      const [a, b] = request.argv.slice(-2).map((path) => readContent(machine, fake, request, path, area));
      if (a === undefined || b === undefined) return { exitCode: 2 };
      const bytes = Number(option(request.argv, "--bytes") ?? Number.POSITIVE_INFINITY);
      return { exitCode: textOf(a).slice(0, bytes) === textOf(b).slice(0, bytes) ? 0 : 1 };
    },
    // blockdev writes pages to the disk but does not tell the disk to flush (block/ioctl.c, blkdev_flushbuf).
    blockdev: createFakeDeviceTool(machine, (device, argv) =>
      argv.includes("--getsize64") ? `${device.sizeBytes}\n` : "",
    ),
    mkdir: () => "",
    cp: ({ argv }, fake) => {
      const [from = "", to = ""] = argv.slice(-2);
      if (!argv.includes("-T")) return copy(fake, from, to);
      const paths = fake.node(from)?.kind === "file" ? [from] : fake.paths(`${from}/`);
      for (const path of paths) copy(fake, path, to + path.slice(from.length));
      return "";
    },
    mount: ({ argv }, fake) => {
      const [path = "", point = ""] = argv.slice(-2);
      const type = argv[argv.indexOf("-t") + 1] ?? "";
      const device = machine.find(path);
      const found = device === undefined ? undefined : readFakeSuperblock(device);
      if (device === undefined || found?.type !== type || !isFilesystemIntact(device))
        return failedExecResult(`mount: ${point}: wrong fs type, bad option, bad superblock on ${path}.`, 32);
      machine.mounts = [...machine.mounts, { device, point, type, aliases: [] }];
      for (const [inside, content] of listFakeFilesystemFiles(device, found))
        fake.put(`${point}${inside}`, bytesOf(String(content)));
      return "";
    },
    umount: ({ argv }, fake) => {
      const mount = machine.mounts.find(({ point }) => point === lastArgument(argv));
      if (mount === undefined) return failedExecResult(`umount: ${lastArgument(argv)}: not mounted.`, 32);
      for (const disk of mount.device.disks) disk.writeBack(mount.point);
      // ext4_sync_fs ends with a disk flush. FAT has no equivalent.
      if (mount.type === "ext4" && !fake.isTearing) flushDevice(mount.device);
      for (const point of [mount.point, ...mount.aliases]) for (const path of fake.paths(`${point}/`)) fake.drop(path);
      machine.mounts = machine.mounts.filter((each) => each !== mount);
      return "";
    },
  };
}

/**
 * Fakes `sync`. With `-f DIRECTORY` it syncs the filesystem that contains the directory, and otherwise it delegates to
 * `syncDevice`.
 */
export const createFakeSyncProgram =
  (machine: SimulatedBlockLayer, syncDevice: FakeProgram): FakeProgram =>
  (request, fake) => {
    if (request.argv[1] !== "-f") return syncDevice(request, fake);
    const found = findMountFor(machine, `${lastArgument(request.argv)}/x`);
    if (found === undefined) return "";
    for (const disk of found.mount.device.disks) disk.writeBack(found.mount.point);
    if (!fake.isTearing) flushDevice(found.mount.device);
    return "";
  };
