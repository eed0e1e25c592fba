import type { Disk, DiskIdentity, DiskUser, DiskInventory, Signature } from "../lib/core/disk.ts";
import { getDiskName } from "../lib/core/disk.ts";
import { formatSize } from "../lib/core/size.ts";

/**
 * Returns true if the text is how `formatSize` prints this size. A size copied from Corium's output selects disks of
 * exactly that printed size.
 */
export const matchesFormattedSize = (text: string, bytes: number): boolean =>
  text.replace(" ", "") === formatSize(bytes).replace(" ", "");

/**
 * Describes a disk so that an operator can find it in the rack: `/dev/sda (Samsung SSD 870, serial S5Y1, 465.8 GiB)`.
 */
export function describeDisk(disk: { readonly path: string; readonly identity: DiskIdentity }): string {
  return `${disk.path} (${describeDiskIdentity(disk.identity)})`;
}

export function describeDiskIdentity(identity: DiskIdentity): string {
  const { serial, wwn } = identity;
  const value = getDiskName(identity) ?? "no serial";
  const name = value === serial ? `serial ${value}` : value === wwn ? `wwn ${value}` : value;
  return [identity.model ?? "no model", name, formatSize(identity.sizeBytes)].join(", ");
}

/** Describes an on-disk signature, for example `ext4 "data" on the whole disk at 0x438`. */
export function describeDiskSignature(signature: Signature): string {
  const label = signature.label === undefined ? "" : ` ${JSON.stringify(signature.label)}`;
  return `${signature.type}${label} on ${signature.where}`;
}

/**
 * Collapses more than two similar signatures into the first one and a count. ZFS writes about 500 of them on one disk.
 */
function describeSimilarSignatures(signatures: readonly Signature[]): readonly string[] {
  const [first] = signatures;
  if (first === undefined || signatures.length <= 2) return signatures.map(describeDiskSignature);
  return [`${describeDiskSignature(first)} and at ${signatures.length - 1} other offsets`];
}

export function describeDiskContent(disk: Disk): string {
  const kinds = Map.groupBy(disk.signatures, ({ type, label, device }) => JSON.stringify([type, label, device]));
  const seen = [...kinds.values()].flatMap(describeSimilarSignatures);
  const bare = disk.partitions.filter((part) => !disk.signatures.some((each) => each.device === part.path));
  const partitions = bare.map((part) => `partition ${part.number} (${formatSize(part.sizeBytes)})`);
  return [...seen, ...partitions].join(", ");
}

/** A disk holds data if it has any signature or any partition, even a partition without a signature. */
export const diskHoldsData = (disk: Disk): boolean => disk.signatures.length > 0 || disk.partitions.length > 0;

/**
 * Describes what is using a disk, for example `program qemu-system-x86 (pid 4242)`. An array is shown with the name its
 * creator gave it: `array data (md127)`.
 */
export const describeDiskUser = (user: DiskUser, { arrays }: Pick<DiskInventory, "arrays">): string =>
  ({
    mount: `a mount at ${user.name}`,
    swap: `swap on ${user.name}`,
    md: `array ${describeArray(user.name, arrays)}`,
    dm: `mapping ${user.name}`,
    bcache: `bcache ${user.name}`,
    open: `program ${user.name}`,
    other: user.name,
  })[user.kind];

function describeArray(kernelName: string, arrays: DiskInventory["arrays"]): string {
  const name = arrays.find(({ path }) => path === `/dev/${kernelName}`)?.name;
  return name === undefined || name === kernelName ? kernelName : `${name} (${kernelName})`;
}
