/**
 * Computes the inventory that follows a storage step, either completed or interrupted by a power loss. It runs no
 * programs, so it also works on recorded machines with devices that the block layer lacks, such as multipath and LVM.
 */
import type { Disk, DiskInventory, MdArray, Signature } from "../../../lib/core/disk.ts";
import type { StorageStep } from "../../../provision/storage/entry-plan.ts";
import { formatMdUuidAsGuid } from "./publish.ts";

const updateDisks = (
  inventory: DiskInventory,
  paths: readonly string[],
  edit: (disk: Disk) => Disk,
): DiskInventory => ({
  ...inventory,
  disks: inventory.disks.map((disk) => (paths.includes(disk.path) ? edit(disk) : disk)),
});

const signature = (disk: Disk, type: string, uuid: string, label?: string): Signature => ({
  type,
  device: disk.path,
  where: "the whole disk at 0x438",
  uuid,
  ...(label === undefined ? {} : { label }),
});

const updateArray = (inventory: DiskInventory, uuid: string, edit: (array: MdArray) => MdArray): DiskInventory => ({
  ...inventory,
  arrays: inventory.arrays.map((array) => (array.uuid === uuid ? edit(array) : array)),
});

const arrayUuidFromPath = (path: string): string | undefined => /md-uuid-(.*)$/.exec(path)?.[1];

export function simulateStorageStep(inventory: DiskInventory, step: StorageStep, isCompleted: boolean): DiskInventory {
  switch (step.kind) {
    case "disk:wipe": {
      if (!isCompleted) return inventory;
      const { path } = step.device;
      const removedUsers = inventory.disks.find((disk) => disk.path === path)?.users.map((user) => user.name) ?? [];
      const blank = updateDisks(inventory, [path], (disk) => ({ ...disk, signatures: [], partitions: [], users: [] }));
      return {
        ...blank,
        disks: blank.disks.map((disk) => ({
          ...disk,
          users: disk.users.filter((user) => !removedUsers.includes(user.name)),
        })),
        arrays: blank.arrays
          .map((array) => ({ ...array, memberPaths: array.memberPaths.filter((member) => !member.startsWith(path)) }))
          .filter((array) => array.memberPaths.length > 0),
      };
    }
    case "raid:create": {
      const members = [...step.members, ...step.spares].map((member) => member.path);
      // An interrupted mdadm has written only some of the superblocks.
      const written = isCompleted ? members : members.slice(0, 1);
      const label = `any:${step.name}`;
      const marked = updateDisks(inventory, written, (disk) => ({
        ...disk,
        signatures: [signature(disk, "linux_raid_member", formatMdUuidAsGuid(step.uuid), label)],
        users: isCompleted ? [{ kind: "md", name: "md127", isBusy: false }] : [],
      }));
      const array: MdArray = {
        uuid: step.uuid,
        name: step.name,
        level: `raid${step.level}`,
        memberPaths: written.toSorted(),
        expectedMembers: step.members.length,
        ...(isCompleted ? { path: "/dev/md127" } : {}),
      };
      return { ...marked, arrays: [...marked.arrays.filter((each) => each.uuid !== step.uuid), array] };
    }
    case "luks:format":
    case "disk:filesystem": {
      // The inventory shows only a LUKS header, and nothing of the volume's contents.
      const type = step.kind === "luks:format" ? "crypto_LUKS" : step.filesystem;
      const array = arrayUuidFromPath(step.device.path);
      // The label is set last, so an interrupted step has none.
      const label = isCompleted && type !== "crypto_LUKS" ? { label: step.label } : {};
      if (array !== undefined)
        return updateArray(inventory, array, (each) => ({
          ...each,
          filesystemUuid: step.uuid,
          filesystemType: type,
          ...label,
        }));
      return updateDisks(inventory, [step.device.path], (disk) => ({
        ...disk,
        signatures: [signature(disk, type, step.uuid, isCompleted ? step.label : undefined)],
      }));
    }
    default:
      return inventory;
  }
}
