/**
 * Builds the disk inventory from raw tool output. The code is pure, so tests can feed it output captured on real
 * machines.
 */
import type {
  Bus,
  Disk,
  DiskIdentity,
  DiskUser,
  DiskInventory,
  MdArray,
  Partition,
  Signature,
} from "../lib/core/disk.ts";
import type { LsblkDevice, PartitionIdentity, ProbedSignature } from "./model.ts";
import { trimFirmwareString } from "./parse.ts";

export interface RawDiskInventory {
  readonly tree: readonly LsblkDevice[];
  /** The signatures found on each disk and partition, by device path. */
  readonly signatures: ReadonlyMap<string, readonly ProbedSignature[]>;
  /**
   * Partition table entries by device path. They are the fallback when lsblk has none because udev has not probed the
   * partition yet.
   */
  readonly entries: ReadonlyMap<string, PartitionIdentity>;
  /** The udev properties of each device, by device path. */
  readonly udev: ReadonlyMap<string, ReadonlyMap<string, string>>;
  /**
   * The holders of each device by kernel name, from /sys/class/block/NAME/holders. They include inactive arrays, which
   * lsblk omits.
   */
  readonly holders: ReadonlyMap<string, readonly string[]>;
  /** The name and UUID of each device-mapper device, by kernel name. */
  readonly mappings: ReadonlyMap<string, { readonly name: string; readonly uuid: string }>;
  /** The programs that have each device open, by device path. */
  readonly openers: ReadonlyMap<string, readonly string[]>;
  readonly arrays: readonly ArrayMemberInfo[];
  /** The known device paths of the boot media. */
  readonly mediumPaths: readonly string[];
  readonly mediumMountPoint?: string;
  readonly unknown: readonly string[];
  /** The lsblk device types that count as disks. Only tests include loop devices. */
  readonly diskTypes: readonly string[];
}

/** The `mdadm --examine` data of one array member, plus the filesystem inside the array if it could be read. */
export interface ArrayMemberInfo {
  readonly path: string;
  readonly uuid: string;
  readonly name?: string;
  readonly level?: string;
  readonly expectedMembers?: number;
  readonly filesystemUuid?: string;
  readonly filesystemType?: string;
  readonly label?: string;
}

/** A physical disk: the block device to use, and its underlying paths if multipath combines several. */
interface PhysicalDisk {
  readonly top: LsblkDevice;
  readonly paths: readonly LsblkDevice[];
}

const systemMountPoints = ["/", "/usr", "/boot", "/efi", "/etc", "/var", "/var/lib/corium"];

export function buildDiskInventory(raw: RawDiskInventory): DiskInventory {
  const nodes = indexDevicesByKernelName(raw.tree);
  const arrays = toArrays(raw);
  const disks = markSystemMirrorMembers(
    findPhysicalDisks(raw).map((physical) => toDisk(physical, raw, nodes)),
    arrays,
  );
  return {
    disks: disks.toSorted((a, b) => (a.path < b.path ? -1 : 1)),
    arrays,
    unknown: raw.unknown,
  };
}

export const indexDevicesByKernelName = (tree: readonly LsblkDevice[]): ReadonlyMap<string, LsblkDevice> => {
  const nodes = new Map<string, LsblkDevice>();
  const visit = (node: LsblkDevice): void => {
    nodes.set(node.kernelName, node);
    node.children.forEach(visit);
  };
  tree.forEach(visit);
  return nodes;
};

/** `mmcblk0boot0` and `rpmb` are eMMC hardware areas with their own write protection, so they do not count as disks. */
export const isWholeDisk = (node: LsblkDevice, types: readonly string[]): boolean =>
  types.includes(node.type) &&
  node.sizeBytes > 0 &&
  !/^mmcblk\d+(boot\d+|rpmb|gp\d+)$/.test(node.kernelName) &&
  !/^(zram|ram|fd)\d+$/.test(node.kernelName) &&
  !isPodVolume(node);

/**
 * Detects a volume that a storage driver attached over the network. A device on an iSCSI adapter is present from
 * power-on, so it counts as a disk.
 */
const isPodVolume = ({ kernelName, transport, subsystems }: LsblkDevice): boolean =>
  /^(nbd|rbd|drbd|ublkb)\d+$/.test(kernelName) || (transport === "iscsi" && !subsystems.includes("pci"));

/**
 * Lists the physical disks. All paths below one multipath mapping count as a single disk, which is accessed through the
 * mapping.
 */
export function findPhysicalDisks(raw: Pick<RawDiskInventory, "tree" | "diskTypes">): readonly PhysicalDisk[] {
  const plain: PhysicalDisk[] = [];
  const bundles = new Map<string, { readonly top: LsblkDevice; readonly paths: LsblkDevice[] }>();
  for (const node of raw.tree.filter((each) => isWholeDisk(each, raw.diskTypes))) {
    const mapping = node.children.find((child) => child.type === "mpath");
    if (mapping === undefined) {
      plain.push({ top: node, paths: [node] });
      continue;
    }
    const bundle = bundles.get(mapping.kernelName) ?? { top: mapping, paths: [] };
    bundle.paths.push(node);
    bundles.set(mapping.kernelName, bundle);
  }
  return [...plain, ...bundles.values()];
}

/** Returns the block devices that hold a disk's content: the disk itself and its partitions. */
export const listDiskAndPartitions = (top: LsblkDevice): readonly LsblkDevice[] => [
  top,
  ...top.children.filter((child) => child.type === "part"),
];

function toDisk({ top, paths }: PhysicalDisk, raw: RawDiskInventory, nodes: ReadonlyMap<string, LsblkDevice>): Disk {
  const [first = top] = paths.toSorted((a, b) => (a.path < b.path ? -1 : 1));
  const content = listDiskAndPartitions(top);
  const links = [top, ...paths].flatMap((node) => listStableLinks(node, raw));
  const partitions = content.slice(1).map((node, index) => toPartition(node, index, raw.entries.get(node.path)));
  const users = content.flatMap((node) => findUsers(node, raw, nodes));
  const devicePaths = [...content, ...paths].map((node) => node.path);
  const isBootMedium =
    devicePaths.some((path) => raw.mediumPaths.includes(path)) ||
    (raw.mediumMountPoint !== undefined && users.some((user) => user.name === raw.mediumMountPoint));
  return {
    path: top.path,
    links: [...new Set(links)].toSorted(),
    identity: getDiskIdentity(first, raw),
    sizeBytes: first.sizeBytes,
    logicalSectorBytes: first.logicalSectorBytes,
    physicalSectorBytes: first.physicalSectorBytes,
    bus: getDiskBus(first),
    type: getDiskBus(first) === "nvme" ? "nvme" : first.isRotational ? "hdd" : "ssd",
    isRemovable: first.isRemovable || getDiskBus(first) === "usb",
    isReadOnly: first.isReadOnly,
    partitions,
    signatures: content.flatMap((node) => listSignatures(node, top, raw)),
    users: uniqueUsers(users),
    isBootMedium,
    isSystemDisk: !isBootMedium && holdsRunningSystem(users, partitions),
  };
}

/**
 * A disk is a system disk if it holds root, state or /var, or if it has Corium's partitions and is in use, wherever it
 * is mounted.
 */
function holdsRunningSystem(users: readonly DiskUser[], partitions: readonly Partition[]): boolean {
  const mounts = users.filter((user) => user.kind === "mount").map((user) => user.name);
  if (mounts.some((point) => systemMountPoints.includes(point) || point.startsWith("/boot/"))) return true;
  return users.length > 0 && partitions.some((part) => /^corium-(root|state)/.test(part.label ?? ""));
}

/** Older lsblk versions have no PARTN column, so the fallback is the number at the end of the kernel name. */
const getPartitionNumber = (node: LsblkDevice, index: number): number =>
  node.partitionNumber ?? Number(/(\d+)$/.exec(node.kernelName)?.[1] ?? index + 1);

function toPartition(node: LsblkDevice, index: number, entry: PartitionIdentity = {}): Partition {
  const { partUuid = entry.partUuid, partLabel = entry.partLabel } = node;
  return {
    path: node.path,
    number: getPartitionNumber(node, index),
    sizeBytes: node.sizeBytes,
    ...(partUuid === undefined ? {} : { partUuid }),
    ...(partLabel === undefined ? {} : { label: partLabel }),
  };
}

/**
 * Marks every member of the system mirror as a system disk. A member that dropped out has nothing mounted from it, but
 * must not be used for anything else.
 */
function markSystemMirrorMembers(disks: readonly Disk[], arrays: readonly MdArray[]): readonly Disk[] {
  const hasMember = (disk: Disk, array: MdArray): boolean =>
    disk.partitions.some(({ path }) => array.memberPaths.includes(path));
  const system = disks.filter(({ isSystemDisk }) => isSystemDisk);
  const shared = arrays.filter((array) => system.some((disk) => hasMember(disk, array)));
  return disks.map((disk) =>
    !disk.isSystemDisk && shared.some((array) => hasMember(disk, array)) ? { ...disk, isSystemDisk: true } : disk,
  );
}

function listSignatures(node: LsblkDevice, top: LsblkDevice, raw: RawDiskInventory): Signature[] {
  const location = node === top ? "the whole disk" : `partition ${getPartitionNumber(node, 0)}`;
  return (raw.signatures.get(node.path) ?? []).map(({ type, offsetBytes, uuid, label }) => ({
    type,
    device: node.path,
    where: offsetBytes === undefined ? location : `${location} at 0x${offsetBytes.toString(16)}`,
    ...(uuid === undefined ? {} : { uuid }),
    ...(label === undefined ? {} : { label }),
  }));
}

/**
 * Finds everything that uses the device, directly or through stacked devices. An array or mapping is busy if anything
 * on top of it is busy.
 */
function findUsers(
  node: LsblkDevice | undefined,
  raw: RawDiskInventory,
  nodes: ReadonlyMap<string, LsblkDevice>,
  seen: ReadonlySet<string> = new Set(),
): DiskUser[] {
  if (node === undefined || seen.has(node.kernelName)) return [];
  const directUsers: DiskUser[] = [
    ...node.mountPoints.map((point): DiskUser =>
      point === "[SWAP]"
        ? { kind: "swap", name: node.path, isBusy: true }
        : { kind: "mount", name: point, isBusy: true },
    ),
    ...(raw.openers.get(node.path) ?? []).map((name): DiskUser => ({ kind: "open", name, isBusy: true })),
  ];
  const indirectUsers = (raw.holders.get(node.kernelName) ?? node.children.map((child) => child.kernelName))
    .filter((name) => nodes.get(name)?.type !== "part")
    .flatMap((name) => findHolderUsers(name, raw, nodes, new Set([...seen, node.kernelName])));
  return [...directUsers, ...indirectUsers];
}

function findHolderUsers(
  name: string,
  raw: RawDiskInventory,
  nodes: ReadonlyMap<string, LsblkDevice>,
  seen: ReadonlySet<string>,
): DiskUser[] {
  const holder = nodes.get(name);
  const parts = holder?.children.filter((child) => child.type === "part") ?? [];
  const above = [
    ...findUsers(holder ?? placeholder(name), raw, nodes, seen),
    ...parts.flatMap((part) => findUsers(part, raw, nodes, seen)),
  ];
  const isBusy = above.some((user) => user.isBusy);
  const mapping = raw.mappings.get(name);
  // A multipath mapping represents the disk itself, so it does not count as a user.
  if (mapping?.uuid.startsWith("mpath-") === true || holder?.type === "mpath") return above;
  const kind = name.startsWith("md")
    ? "md"
    : name.startsWith("dm-")
      ? "dm"
      : name.startsWith("bcache")
        ? "bcache"
        : "other";
  return [{ kind, name: mapping?.name ?? name, isBusy }, ...above];
}

/**
 * Creates a node for a holder that lsblk omits, such as an inactive array. Such a holder can have holders of its own,
 * but no mounts.
 */
const placeholder = (kernelName: string): LsblkDevice => ({
  path: `/dev/${kernelName}`,
  kernelName,
  type: "unknown",
  sizeBytes: 0,
  logicalSectorBytes: 512,
  physicalSectorBytes: 512,
  subsystems: [],
  isRemovable: false,
  isHotplug: false,
  isReadOnly: false,
  isRotational: false,
  mountPoints: [],
  children: [],
});

const uniqueUsers = (users: readonly DiskUser[]): readonly DiskUser[] => [
  ...new Map(users.map((user) => [`${user.kind} ${user.name}`, user])).values(),
];

const listStableLinks = (node: LsblkDevice, raw: RawDiskInventory): string[] =>
  (raw.udev.get(node.path)?.get("DEVLINKS") ?? "")
    .split(" ")
    // Links such as by-diskseq and by-label depend on the boot or on the content, so they do not identify the disk.
    .filter((link) => /^\/dev\/(disk\/by-(id|path)\/|mapper\/)/.test(link));

/**
 * Takes each identity field from lsblk and falls back to udev, because either tool can lack NVMe and virtio serial
 * numbers.
 */
export function getDiskIdentity(node: LsblkDevice, raw: Pick<RawDiskInventory, "udev">): DiskIdentity {
  const udev = raw.udev.get(node.path);
  const read = (...keys: string[]): string | undefined =>
    keys.map((key) => trimFirmwareString(udev?.get(key))).find((value) => value !== undefined);
  const wwn = node.wwn ?? read("ID_WWN_WITH_EXTENSION", "ID_WWN");
  const serial = node.serial ?? read("ID_SCSI_SERIAL", "ID_SERIAL_SHORT");
  const model = node.model ?? read("ID_MODEL");
  const byPath = (udev?.get("DEVLINKS") ?? "")
    .split(" ")
    .filter((link) => link.startsWith("/dev/disk/by-path/"))
    .toSorted()[0];
  return {
    sizeBytes: node.sizeBytes,
    ...(wwn === undefined ? {} : { wwn }),
    ...(serial === undefined ? {} : { serial }),
    ...(model === undefined ? {} : { model }),
    ...(byPath === undefined ? {} : { byPath }),
  };
}

export function getDiskBus(node: LsblkDevice): Bus {
  switch (node.transport) {
    case "nvme":
    case "sata":
    case "sas":
    case "usb":
    case "virtio":
      return node.transport;
    case "mmc":
      return "mmc";
    case "ata":
      return "sata";
    default:
      for (const name of ["usb", "virtio", "nvme", "mmc"] as const) if (node.subsystems.includes(name)) return name;
      return "other";
  }
}

function toArrays(raw: RawDiskInventory): readonly MdArray[] {
  const byUuid = new Map<string, ArrayMemberInfo[]>();
  for (const member of raw.arrays) byUuid.set(member.uuid, [...(byUuid.get(member.uuid) ?? []), member]);
  const nodes = new Map([...indexDevicesByKernelName(raw.tree).values()].map((node) => [node.path, node]));
  return [...byUuid.entries()]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([uuid, members]) => {
      const pick = <K extends keyof ArrayMemberInfo>(key: K): Partial<Pick<ArrayMemberInfo, K>> => {
        const value = members.map((member) => member[key]).find((each) => each !== undefined);
        return value === undefined ? {} : ({ [key]: value } as unknown as Pick<ArrayMemberInfo, K>);
      };
      const holder = members
        .flatMap((member) => raw.holders.get(nodes.get(member.path)?.kernelName ?? "") ?? [])
        .find((name) => name.startsWith("md"));
      return {
        uuid,
        memberPaths: members.map((member) => member.path).toSorted(),
        ...pick("name"),
        ...pick("level"),
        ...pick("expectedMembers"),
        ...pick("filesystemUuid"),
        ...pick("filesystemType"),
        ...pick("label"),
        ...(holder === undefined ? {} : { path: `/dev/${holder}` }),
      };
    });
}
