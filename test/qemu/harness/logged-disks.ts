/**
 * An installed system disk and blank disks, sliced from one image so that a single log records the writes to all of
 * them.
 */
import { join } from "node:path";
import { createQcow2Image, runHostTool } from "./disk.ts";
import type { TestImage } from "./image.ts";
import { getInstalledBaseDisk } from "./installed.ts";
import type { VmOptions } from "../../../sandbox/qemu/options.ts";

const MIB = 1024 * 1024;

export interface LoggedDisks {
  readonly log: string;
  /** The path of a raw image with the initial content of all disks. */
  readonly base: string;
  /** The disks' positions in the image, starting with the system disk. */
  readonly disks: readonly { readonly serial: string; readonly offsetBytes: number; readonly sizeBytes: number }[];
}

/**
 * Creates the shared image. The returned `machine` options are for one VM start only, because each start truncates the
 * log.
 */
export async function createLoggedDisks(
  image: TestImage,
  directory: string,
  blank: readonly { readonly serial: string; readonly sizeMiB: number }[],
): Promise<{ readonly logged: LoggedDisks; readonly machine: Pick<VmOptions, "disks" | "sharedLog"> }> {
  const all = [{ serial: "system", sizeMiB: 6144, bootIndex: 0 }, ...blank];
  const [path, base, log] = [
    join(directory, "machine.qcow2"),
    join(directory, "before.raw"),
    join(directory, "writes.log"),
  ];
  let offsetBytes = 0;
  const disks = all.map(({ serial, sizeMiB }) => {
    const disk = { serial, offsetBytes, sizeBytes: sizeMiB * MIB };
    offsetBytes += disk.sizeBytes;
    return disk;
  });
  await createQcow2Image(path, {
    backing: await getInstalledBaseDisk(image),
    backingFormat: "qcow2",
    sizeMiB: offsetBytes / MIB,
  });
  await runHostTool(["qemu-img", "convert", "-q", "-O", "raw", path, base]);
  return { logged: { log, base, disks }, machine: { disks: all, sharedLog: { path, format: "qcow2", log } } };
}
