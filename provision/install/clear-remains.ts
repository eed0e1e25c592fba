/** Deals with what an interrupted installation left behind: markers on disks and mounts in the running system. */
import { mountRoot } from "../../disks/with-mount.ts";
import type { Inventory } from "../../lib/core/disk.ts";
import type { Host } from "../../lib/core/ports.ts";
import { findMounts } from "../../disks/read-inventory.ts";
import { ESP_FOLDER } from "../../boot/esp.ts";
import { minuteMs } from "../../disks/tool.ts";
import { hasTornTable, readMark } from "./mark.ts";

/** Reads the installation id from each disk whose partition table was only partly written, keyed by disk path. */
export async function readMarks(host: Host, inventory: Inventory): Promise<ReadonlyMap<string, string>> {
  const markers = new Map<string, string>();
  for (const { path } of inventory.disks.filter(hasTornTable)) {
    const argv = ["dd", `if=${path}`, "bs=512", "count=1", "status=none"];
    const result = await host.exec({ argv, timeoutMs: minuteMs });
    const marker = result.exitCode === 0 ? readMark(result.stdout) : undefined;
    if (marker !== undefined) markers.set(path, marker);
  }
  return markers;
}

/**
 * Unmounts what an earlier attempt left mounted when its process died. Otherwise the disk would be mistaken for the
 * running system's, and the installation could not resume without a reboot.
 */
export async function releaseMounts(host: Host): Promise<void> {
  for (const { point } of (await findMounts(host)).toReversed()) {
    if (point === ESP_FOLDER || point.startsWith(`${mountRoot}/`))
      await host.exec({ argv: ["umount", point], timeoutMs: 10 * minuteMs });
  }
}
