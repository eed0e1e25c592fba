/** Deals with what an interrupted installation left behind: markers on disks and mounts in the running system. */
import { removeTemporaryMappings, temporaryMountDirectory } from "../../disks/with-mount.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { Host } from "../../lib/core/ports.ts";
import { listMountedFilesystems } from "../../disks/read-inventory.ts";
import { ESP_MOUNT_POINT } from "../../boot/esp.ts";
import { ONE_MINUTE_MS } from "../../disks/tool.ts";
import { hasPartialGpt, parseInstallMarker } from "./marker.ts";

/** Reads the installation id from each disk whose partition table was only partly written, keyed by disk path. */
export async function readInstallMarkers(host: Host, inventory: DiskInventory): Promise<ReadonlyMap<string, string>> {
  const markers = new Map<string, string>();
  for (const { path } of inventory.disks.filter(hasPartialGpt)) {
    const argv = ["dd", `if=${path}`, "bs=512", "count=1", "status=none"];
    const result = await host.exec({ argv, timeoutMs: ONE_MINUTE_MS });
    const marker = result.exitCode === 0 ? parseInstallMarker(result.stdout) : undefined;
    if (marker !== undefined) markers.set(path, marker);
  }
  return markers;
}

/**
 * Unmounts what an earlier attempt left mounted when its process died. Otherwise the disk would be mistaken for the
 * running system's, and the installation could not resume without a reboot.
 */
export async function unmountInstallLeftovers(host: Host): Promise<void> {
  for (const { point } of (await listMountedFilesystems(host)).toReversed()) {
    if (point === ESP_MOUNT_POINT || point.startsWith(`${temporaryMountDirectory}/`))
      await host.exec({ argv: ["umount", point], timeoutMs: 10 * ONE_MINUTE_MS });
  }
  await removeTemporaryMappings(host);
}
