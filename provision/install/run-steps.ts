/**
 * Executors for the steps that write Corium to a disk. Buffers are flushed after every write, so each check reads the
 * disk and not the page cache.
 */
import { withTemporaryMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepExecutorsByKind } from "../../lib/core/step.ts";
import type { DiskWipeStep } from "../../disks/model.ts";
import type { InstallerWriteDocumentStep, InstallStep } from "./model.ts";
import { ok } from "../../lib/core/result.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { NewRecoveryKey } from "../../luks/system/volumes.ts";
import { createCopyImageBundlesExecutor } from "./copy-images.ts";
import { systemArraysExecutor } from "./create-arrays.ts";
import { closeVolumesExecutor, createEncryptVolumesExecutor } from "./encrypt-volumes.ts";
import { createBootloaderInstallExecutor } from "./write-loader.ts";
import { writeSlotExecutor } from "./write-slot.ts";
import { systemFilesystemsExecutor } from "./create-filesystems.ts";
import { makeBootableExecutor, writePartitionTableExecutor } from "./write-table.ts";

export const bootloaderFilesDirectory = "/usr/share/corium/boot";

/** Copies the live system's state that the installed system needs into `root`, the mounted state partition. */
export interface InstallStateCopier {
  /** Returns false until the state has been copied completely. */
  isComplete(root: string, step: InstallerWriteDocumentStep): Promise<Result<boolean, AppError>>;
  copy(root: string, step: InstallerWriteDocumentStep): Promise<Result<void, AppError>>;
}

type NonWipeStep = Exclude<InstallStep, DiskWipeStep>;

export function createInstallExecutors(
  stateCopier: InstallStateCopier,
  bootFiles = bootloaderFilesDirectory,
  boot?: BootFacts,
  recoveryKey?: NewRecoveryKey,
): StepExecutorsByKind<NonWipeStep> {
  return {
    "install:partition": writePartitionTableExecutor,
    "install:arrays": systemArraysExecutor,
    "install:slot": writeSlotExecutor,
    "install:loader": createBootloaderInstallExecutor(bootFiles),
    "install:encrypt": createEncryptVolumesExecutor(recoveryKey),
    "install:state": systemFilesystemsExecutor,
    "install:images": createCopyImageBundlesExecutor(boot),
    "install:document": {
      argv: () => [],
      check: async (step, { host }) =>
        withTemporaryMount(host, step.statePath, "ext4", "ro", async (root) => {
          const complete = await stateCopier.isComplete(root, step);
          return complete.ok ? ok(complete.value ? ("done" as const) : ("todo" as const)) : complete;
        }),
      run: async (step, { host }) =>
        withTemporaryMount(host, step.statePath, "ext4", "rw", (root) => stateCopier.copy(root, step)),
    },
    "install:close": closeVolumesExecutor,
    "install:boot": makeBootableExecutor,
  };
}
