import type { Disk, DiskIdentity } from "../lib/core/disk.ts";
import { describeDiskContent, describeDisk } from "./describe.ts";
import type { DiskFilesystemStep, DiskWipeStep, StepTargetDevice } from "./model.ts";

export const diskToStepTargetDevice = (disk: Disk): StepTargetDevice => ({ path: disk.path, identity: disk.identity });

/**
 * Only the title mentions the data that will be lost. The rest of the step must stay identical if it is planned again
 * halfway through.
 */
export function planDiskWipeStep(id: string, disk: Disk): DiskWipeStep {
  const content = describeDiskContent(disk);
  return {
    kind: "disk:wipe",
    id,
    title: `wipe ${describeDisk(disk)}${content === "" ? "" : `, erasing ${content}`}`,
    device: diskToStepTargetDevice(disk),
    destroys: [disk.identity],
  };
}

export interface FilesystemStepOptions {
  readonly id: string;
  readonly device: StepTargetDevice;
  /** The device as shown to the user, for example `disk /dev/sdb (…)` or `array data`. */
  readonly deviceName: string;
  readonly filesystem: "ext4" | "xfs";
  readonly uuid: string;
  readonly label: string;
  readonly disks: readonly DiskIdentity[];
}

export function planFilesystemStep(options: FilesystemStepOptions): DiskFilesystemStep {
  return {
    kind: "disk:filesystem",
    id: options.id,
    title: `create ${options.filesystem} filesystem ${options.label} on ${options.deviceName}`,
    device: options.device,
    filesystem: options.filesystem,
    uuid: options.uuid,
    label: options.label,
    destroys: options.disks,
  };
}
