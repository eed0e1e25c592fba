/** Builds the raw and qcow2 images of a system that is installed but has never booted. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { PARTITION_ALIGNMENT_BYTES, minimumDiskSizeBytes } from "../../../boot/layout.ts";
import { buildInstalledDiskImage } from "../disk.ts";
import { runBuildTool } from "../run.ts";
import type { BuiltImage } from "./files.ts";

/** corium-grow.service runs only on a system with this installation ID, so it must never change. */
export const DISK_IMAGE_INSTALLATION_ID = "d15c1a6e5d1c4a6e8d15c1a6e5d15c10";

/** Writes the smallest possible disk. It holds no machine ID and no key, because the first boot creates those. */
function writeRawDiskImage(image: BuiltImage, path: string, work: string): void {
  const kernel = { vmlinuz: join(image.pxe, "vmlinuz"), initrd: join(image.pxe, "initrd") };
  const leastBytes = minimumDiskSizeBytes(statSync(image.rootImage).size, 512);
  buildInstalledDiskImage(path, {
    ...image,
    files: { ...kernel, root: image.rootImage },
    args: "",
    // Some hypervisors accept only whole mebibytes.
    sizeBytes: Math.ceil(leastBytes / PARTITION_ALIGNMENT_BYTES) * PARTITION_ALIGNMENT_BYTES,
    installation: DISK_IMAGE_INSTALLATION_ID,
    work: join(work, "disk"),
  });
}

/** Writes `PREFIX.qcow2` and `PREFIX.raw.zst`. */
export function writeDiskImages(image: BuiltImage, prefix: string, work: string): void {
  const raw = join(work, "disk.raw");
  writeRawDiskImage(image, raw, work);
  runBuildTool(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, `${prefix}.qcow2`]);
  runBuildTool(["zstd", "--quiet", "--rm", raw, "-o", `${prefix}.raw.zst`]);
}
