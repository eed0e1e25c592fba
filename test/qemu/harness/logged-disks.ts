/** An installed system and blank disks beside it, cut out of one image so that one log has the writes of all of them. */
import { join } from "node:path";
import { createQcow2, runTool } from "./disk.ts";
import type { TestImage } from "./image.ts";
import { installedDisk } from "./installed.ts";
import type { VmOptions } from "../../../sandbox/qemu/options.ts";

const MIB = 1024 * 1024;

export interface LoggedDisks {
  readonly log: string;
  /** Raw, as all disks were before. */
  readonly base: string;
  /** The system's first. */
  readonly disks: readonly { readonly serial: string; readonly offsetBytes: number; readonly sizeBytes: number }[];
}

/** `machine` is for one start: each begins the log anew. */
export async function logDisks(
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
  await createQcow2(path, { backing: await installedDisk(image), backingFormat: "qcow2", sizeMiB: offsetBytes / MIB });
  await runTool(["qemu-img", "convert", "-q", "-O", "raw", path, base]);
  return { logged: { log, base, disks }, machine: { disks: all, sharedLog: { path, format: "qcow2", log } } };
}
