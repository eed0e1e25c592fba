/**
 * Runs the restore of one volume as an operation. The daemon starts it and hands it to a unit of its own, because the
 * daemon's sandbox forbids setting the setgid bit, which every volume with an fsGroup has.
 */
import { formatVolumeRestoreItem } from "../../api/messages/volume-restore.ts";
import type { Requester } from "../../api/records.ts";
import type { RepositoryPasswords, VolumeRestoreItem } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, fail, formatError, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { formatOperationBusyMessage } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";
import {
  beginOperation,
  finishInterruptedOperations,
  listInterruptedOperations,
  takeOperationOwnership,
} from "../../state/runner.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import type { RepositoryDependencies } from "../volume-backup/model.ts";
import { forgetDataOrigin } from "../volume-backup/origin.ts";
import { bringBackDeletedData } from "./bring-back.ts";
import { restoreError } from "./catalog.ts";
import { listOwnTargets } from "./one-volume.ts";
import { cleanUpStaging, createEmptyVolume } from "./put-in-place.ts";
import { restoreCopy } from "./restore-copy.ts";
import { recordRollback } from "./rollbacks.ts";

export const VOLUME_RESTORE_UNIT = "corium-volume-restore.service";
const KIND = "volume-restore";

interface Ports {
  readonly host: Host;
  readonly state: NodeStateStore;
  readonly paths: Pick<NodePaths, "stateDir" | "runDir">;
}

interface Job {
  readonly operation: string;
  readonly item: VolumeRestoreItem;
  readonly passwords: RepositoryPasswords;
}

/** The job is in RAM, because it holds passwords. */
const jobPath = ({ paths }: Ports): string => `${paths.runDir}/volume-restore-job.json`;

/** Returns the ID of the operation. */
export async function startVolumeRestore(
  ports: Ports & { readonly version: string },
  job: Omit<Job, "operation">,
  requester: Requester,
): Promise<Result<string, AppError>> {
  const { host } = ports;
  failInterruptedOperation(ports);
  const started = beginOperation(ports, KIND, requester);
  if (!started.ok) return fail("busy", formatOperationBusyMessage(started.error));
  const operation = started.value.id;
  // The previous run may have ended its operation but not exited yet, and a start would then do nothing.
  const stopped = await host.systemd.stop(VOLUME_RESTORE_UNIT);
  const text = JSON.stringify({ ...job, operation } satisfies Job);
  const written = stopped.ok ? await host.files.write(jobPath(ports), text, { mode: 0o600 }) : stopped;
  const running = written.ok ? await host.systemd.start(VOLUME_RESTORE_UNIT) : written;
  if (running.ok) return ok(operation);
  await host.files.remove(jobPath(ports));
  started.value.fail(formatError(running.error));
  return running;
}

const failInterruptedOperation = ({ host, state }: Ports): void =>
  finishInterruptedOperations(state, host.clock.nowMs(), { isResetting: false, only: ({ kind }) => kind === KIND });

/**
 * Executes the daemon's job, at most once: by the time of a second run, a pod may have written to the restored data.
 * Without a job it cleans up after a run that was killed.
 */
export async function runVolumeRestoreJob(ports: Ports & RepositoryDependencies): Promise<void> {
  const { host, state } = ports;
  const text = await host.files.readText(jobPath(ports));
  const job = text.ok ? (JSON.parse(text.value) as Job) : undefined;
  const isCurrent = job !== undefined && state.operations.running()?.id === job.operation;
  const run = isCurrent ? takeOperationOwnership(ports, job.operation) : undefined;
  await host.files.remove(jobPath(ports));
  if (job === undefined || run === undefined) return recoverInterruptedVolumeRestore(ports);
  const document = createCurrentDocumentReader(state)()?.document;
  if (document === undefined) return run.fail("this release cannot read the node's applied document");
  run.report(`restoring ${job.item.name}`);
  const done = await restoreItem(ports, document, job);
  if (done.ok) return run.succeed({ kind: KIND, severity: "info", message: formatVolumeRestoreItem(job.item) });
  run.fail(formatError(done.error), { kind: KIND, severity: "error", message: formatErrorOnOneLine(done.error) });
}

async function restoreItem(
  ports: Ports & RepositoryDependencies,
  document: Document,
  { item, passwords }: Job,
): Promise<Result<void, AppError>> {
  const { name, action, snapshot } = item;
  if (snapshot === undefined) {
    const forgotten = await forgetDataOrigin(ports.host, item.path);
    return forgotten.ok ? createEmptyVolume(ports.host, document, item) : forgotten;
  }
  if (snapshot.isDeleted === true)
    return bringBackDeletedData(ports.host, document, item, {
      source: snapshot.path,
      mayOverwrite: action === "overwrite",
    });
  const access = { document, cluster: document.cluster.name, passwords };
  const done = await restoreCopy(ports, access, item, snapshot, { mayOverwrite: action === "overwrite" });
  if (!done.ok) return err(restoreError(name, snapshot, done.error));
  const node = ports.state.baseline.get()?.hostname.toLowerCase() ?? "";
  const recorded = await recordRollback(ports, document, { ...item, node }, snapshot);
  if (!recorded.ok) {
    const message = `failed to record the restore of ${name} at the backup destination, so its newest copy may have the discarded data until \`cctl volume backup\` succeeds: ${formatErrorOnOneLine(recorded.error)}`;
    ports.state.events.add({ atMs: ports.host.clock.nowMs(), kind: KIND, severity: "warning", message });
  }
  return done;
}

async function recoverInterruptedVolumeRestore(ports: Ports): Promise<void> {
  const { host, state } = ports;
  const document = createCurrentDocumentReader(state)()?.document;
  const targets = document === undefined ? ok([]) : await listOwnTargets(host, document);
  const results: Result<unknown, AppError>[] = [targets];
  for (const { path } of targets.ok ? targets.value : []) results.push(await cleanUpStaging(host, path));
  for (const error of results.flatMap((result) => (result.ok ? [] : result.error))) {
    const message = `failed to clean up after an interrupted restore; run \`cctl volume restore\` again: ${formatErrorOnOneLine(error)}`;
    state.events.add({ atMs: host.clock.nowMs(), kind: KIND, severity: "error", message });
  }
  failInterruptedOperation(ports);
}

/** Has the unit clean up after a power loss. The daemon does not wait, because deleting a download can take minutes. */
export async function startCleanupIfInterrupted({ host, state }: Omit<Ports, "paths">): Promise<void> {
  if (listInterruptedOperations(state).some(({ kind }) => kind === KIND))
    await host.systemd.start(VOLUME_RESTORE_UNIT, { noBlock: true });
}
