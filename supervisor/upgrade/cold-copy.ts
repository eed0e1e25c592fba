/** Copies a SQLite datastore while k0s is stopped, before the next k0s minor version opens it. */
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";

const DATASTORE = `${K0S_DATA_DIR}/db`;
/**
 * The copy is next to the datastore, so a rollback is two renames. Its name includes the operation ID, so a later trial
 * never mistakes it for its own.
 */
const coldCopyPath = (operation: string): string => `${DATASTORE}.before-${operation}`;
export const FAILED_TRIAL_DATASTORE_PATH = `${DATASTORE}.failed-trial`;
const PARTIAL_COPY = `${DATASTORE}.copying`;

/** An existing copy is kept, because it was made before the newer k0s ran. */
export async function createDatastoreColdCopy(host: Host, operation: string): Promise<Result<void, AppError>> {
  const existing = await host.files.stat(coldCopyPath(operation));
  if (!existing.ok) return existing;
  if (existing.value !== null) return ok(undefined);
  const emptied = await host.files.remove(PARTIAL_COPY, { recursive: true });
  if (!emptied.ok) return emptied;
  for (const argv of [
    ["cp", "-a", DATASTORE, PARTIAL_COPY],
    ["sync", "--file-system", PARTIAL_COPY],
  ]) {
    const done = await runOrFail(host, argv, { timeoutMs: 30 * ONE_MINUTE_MS });
    if (done.ok) continue;
    await host.files.remove(PARTIAL_COPY, { recursive: true });
    return done;
  }
  return host.files.rename(PARTIAL_COPY, coldCopyPath(operation));
}

export const deleteDatastoreColdCopy = (host: Host, operation: string): Promise<Result<void, AppError>> =>
  host.files.remove(coldCopyPath(operation), { recursive: true });

/**
 * Puts the copy back in place. The datastore that the newer k0s changed is set aside rather than deleted. This is safe
 * to run again after an interruption at any point.
 */
export async function restoreDatastoreColdCopy({ files }: Host, operation: string): Promise<Result<void, AppError>> {
  const [copy, datastore] = [await files.stat(coldCopyPath(operation)), await files.stat(DATASTORE)];
  if (!copy.ok) return copy;
  if (!datastore.ok) return datastore;
  if (copy.value === null) return files.remove(PARTIAL_COPY, { recursive: true });
  if (datastore.value !== null) {
    const emptied = await files.remove(FAILED_TRIAL_DATASTORE_PATH, { recursive: true });
    const aside = emptied.ok ? await files.rename(DATASTORE, FAILED_TRIAL_DATASTORE_PATH) : emptied;
    if (!aside.ok) return aside;
  }
  return files.rename(coldCopyPath(operation), DATASTORE);
}
