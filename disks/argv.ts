import type { DiskFilesystemStep } from "./model.ts";

/**
 * With `--lock`, wipefs takes the BSD lock on the disk, and udev does not probe a locked disk
 * (systemd.io/BLOCK_DEVICE_LOCKING).
 */
export const wipefsArgv = (path: string): string[] => ["wipefs", "--lock=yes", "-a", path];

/**
 * Builds the mkfs command, which creates the filesystem without a label. A single `-F` suppresses prompts; a second one
 * would also format a device that is in use. ext4 reserves 1% instead of 5%, because a data disk does not need root's
 * reserve to keep the system running.
 */
export function mkfsArgv(step: Pick<DiskFilesystemStep, "filesystem" | "uuid" | "device">): string[] {
  const { path } = step.device;
  return step.filesystem === "ext4"
    ? ["mkfs.ext4", "-q", "-F", "-m", "1", "-U", step.uuid, path]
    : ["mkfs.xfs", "-q", "-f", "-m", `uuid=${step.uuid}`, path];
}

/**
 * Builds the command that sets the filesystem label. The label marks the filesystem as complete, so it is set only
 * after mkfs has succeeded and its writes are flushed. The UUID cannot be that marker: both mkfs tools write it with
 * the superblock, and we do not control which writes reach the disk first.
 */
export const setFilesystemLabelArgv = (step: Pick<DiskFilesystemStep, "filesystem" | "label" | "device">): string[] =>
  step.filesystem === "ext4"
    ? ["tune2fs", "-L", step.label, step.device.path]
    : ["xfs_admin", "-L", step.label, step.device.path];

/** Running `sync` on a device node calls fsync, which flushes both the page cache and the disk's write cache. */
export const syncDeviceArgv = (path: string): string[] => ["sync", path];

export function buildMkfsCommands(step: DiskFilesystemStep): string[][] {
  const sync = syncDeviceArgv(step.device.path);
  return [mkfsArgv(step), sync, setFilesystemLabelArgv(step), sync];
}
