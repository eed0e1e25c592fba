/**
 * Removes the plaintext files that a killed backup or restore left behind. After a power loss,
 * corium-remove-staging.service does the same.
 */
import { removeK0sBackupStaging } from "../../k0s/backup.ts";
import { K0S_STAGING_DIRECTORIES } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { listInterruptedOperations } from "../../state/runner.ts";
import type { BackupDependencies } from "./model.ts";

/**
 * Deletes the staging directories and returns any errors. Does nothing while a live process has an operation running,
 * because that process may be using the files.
 */
export async function removeStaleBackupStaging({
  host,
  state,
}: Pick<BackupDependencies, "host" | "state">): Promise<readonly AppError[]> {
  const failures: AppError[] = [];
  for (const directory of K0S_STAGING_DIRECTORIES) {
    if (state.operations.running() !== undefined && listInterruptedOperations(state).length === 0) break;
    const removed = await removeK0sBackupStaging(host, directory);
    if (!removed.ok) failures.push(removed.error);
  }
  return failures;
}
