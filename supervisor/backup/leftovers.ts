/** Removes the plaintext that a killed backup or restore left. After a power cut corium-remove-staging.service does so too. */
import { removeStaging } from "../../k0s/backup.ts";
import { STAGING_DIRECTORIES } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { cutOff } from "../../state/runner.ts";
import type { BackupPorts } from "./model.ts";

/** Returns the failures. Does nothing while a living process has an operation open, because the files may be its own. */
export async function removeLeftovers({
  host,
  state,
}: Pick<BackupPorts, "host" | "state">): Promise<readonly AppError[]> {
  const failures: AppError[] = [];
  for (const directory of STAGING_DIRECTORIES) {
    if (state.operations.running() !== undefined && cutOff(state).length === 0) break;
    const removed = await removeStaging(host, directory);
    if (!removed.ok) failures.push(removed.error);
  }
  return failures;
}
