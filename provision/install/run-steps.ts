/**
 * Executors for the steps that write Corium to a disk. Buffers are flushed after every write, so each check reads the
 * disk and not the page cache.
 */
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

/** Copies the live system's state that the installed system needs into `root`, the mounted state partition. */
export interface CarryOver {
  /** Returns false until the state has been copied completely. */
  isComplete(root: string, step: DocumentStep): Promise<Result<boolean, AppError>>;
  copy(root: string, step: DocumentStep): Promise<Result<void, AppError>>;
}

type NonWipeStep = Exclude<InstallStep, DiskWipeStep>;

export function installExecutors(
  stateCopier: CarryOver,
  bootFiles = imageBootFiles,
  boot?: BootFacts,
): Executors<NonWipeStep> {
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
          const complete = await stateCopier.isComplete(root, step);
          return complete.ok ? ok(complete.value ? ("done" as const) : ("todo" as const)) : complete;
        }),
      run: async (step, { host }) =>
        withMount(host, step.statePath, "ext4", "rw", (root) => stateCopier.copy(root, step)),
    },
    "install:boot": bootExecutor,
  };
}
