/** Removes k0s, its data and its unit files during a reset. */
import { runK0sCommand } from "../../k0s/call.ts";
import { K0S_UNITS, k0sUnitFilePath } from "../../k0s/paths.ts";
import { describeK0sFailure } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepContext, StepState } from "../../lib/core/step.ts";
import type { ResetStepDependencies } from "./model.ts";
import { K0S_MOUNT_DIRECTORIES } from "./mounts.ts";
import { checkResetPathsUnmounted, LEFT_BY_K0S } from "./unmount.ts";
import { emptyDirectory, listDirectory, persistentCopyPath } from "./remove-files.ts";

export async function checkK0sFilesRemoved(host: Host, paths: NodePaths): Promise<Result<StepState, AppError>> {
  for (const directory of [...K0S_MOUNT_DIRECTORIES, ...LEFT_BY_K0S]) {
    const names = await listDirectory(host, directory);
    if (!names.ok) return names;
    if (names.value.length > 0) return ok("todo");
  }
  for (const unit of K0S_UNITS)
    for (const path of [k0sUnitFilePath(unit), persistentCopyPath(k0sUnitFilePath(unit), paths)]) {
      const found = await host.files.stat(path, { noFollow: true });
      if (!found.ok) return found;
      if (found.value !== null) return ok("todo");
    }
  return ok("done");
}

export async function removeK0s(
  { host, report }: StepContext,
  paths: NodePaths,
  ports: ResetStepDependencies,
): Promise<Result<void, AppError>> {
  const mountCheck = await checkResetPathsUnmounted(host, paths);
  if (!mountCheck.ok) return mountCheck;
  if (!ports.isClone) report("waiting for k0s reset");
  // A clone skips `k0s reset`, which tears pods down through their CNI plugin and could release the original's
  // addresses in the cluster.
  const result = ports.isClone ? undefined : await runK0sCommand(host, ["reset"], { timeoutMs: 10 * 60_000 });
  if (result !== undefined && result.exitCode !== 0) {
    const reason = describeK0sFailure(result);
    if (/still running/.test(reason)) return fail("k0s-running", `k0s reset: ${reason}`);
    // A failed run has deleted what a retry would need, so the directories that it would have deleted are removed
    // directly.
    ports.warn(`k0s reset failed, so its directories are deleted directly: ${reason}`);
    const recheck = await checkResetPathsUnmounted(host, paths);
    if (!recheck.ok) return recheck;
  }
  for (const directory of [...K0S_MOUNT_DIRECTORIES, ...LEFT_BY_K0S]) {
    const emptied = await emptyDirectory(host, directory);
    if (!emptied.ok) return emptied;
  }
  for (const unit of K0S_UNITS) {
    const removed = await host.files.remove(k0sUnitFilePath(unit));
    if (!removed.ok) return removed;
    // `k0s reset` removes only the live unit file. The persistent copy would bring it back at the next boot.
    const copyRemoved = await host.files.remove(persistentCopyPath(k0sUnitFilePath(unit), paths));
    if (!copyRemoved.ok) return copyRemoved;
  }
  return ok(undefined);
}
