/** Writes Corium to a disk. Each check reads the disk, not the page cache: buffers are flushed after each write. */
import { withMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Executors } from "../../lib/core/step.ts";
import type { DiskWipeStep } from "../../disks/model.ts";
import type { DocumentStep, InstallStep } from "./model.ts";
import { ok } from "../../lib/core/result.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import { imagesExecutor } from "./carry-images.ts";
import { arraysExecutor } from "./make-arrays.ts";
import { loaderExecutor } from "./write-loader.ts";
import { slotExecutor } from "./write-slot.ts";
import { stateExecutor } from "./make-filesystems.ts";
import { bootExecutor, partitionExecutor } from "./write-table.ts";

export const imageBootFiles = "/usr/share/corium/boot";

/** What a live system knows and the disk must know after it: written below `root`, the mounted state partition. */
export interface CarryOver {
  /** Absent until it was handed over completely. */
  isComplete(root: string, step: DocumentStep): Promise<Result<boolean, AppError>>;
  copy(root: string, step: DocumentStep): Promise<Result<void, AppError>>;
}

type OwnSteps = Exclude<InstallStep, DiskWipeStep>;

export function installExecutors(
  carryOver: CarryOver,
  bootFiles = imageBootFiles,
  boot?: BootFacts,
): Executors<OwnSteps> {
  return {
    "install:partition": partitionExecutor,
    "install:arrays": arraysExecutor,
    "install:slot": slotExecutor,
    "install:loader": loaderExecutor(bootFiles),
    "install:state": stateExecutor,
    "install:images": imagesExecutor(boot),
    "install:document": {
      argv: () => [],
      check: async (step, { host }) =>
        withMount(host, step.statePath, "ext4", "ro", async (root) => {
          const complete = await carryOver.isComplete(root, step);
          return complete.ok ? ok(complete.value ? ("done" as const) : ("todo" as const)) : complete;
        }),
      run: async (step, { host }) =>
        withMount(host, step.statePath, "ext4", "rw", (root) => carryOver.copy(root, step)),
    },
    "install:boot": bootExecutor,
  };
}
