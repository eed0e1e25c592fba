/**
 * Applies a document to a running node atomically: either every safe change takes effect or none does.
 * The steps are: check → snapshot → write → restart → wait until k0s responds → confirm → record. Any failure before
 * the record step restores the files. `recoverOpenUndoRecords` does the same after the process or the machine died partway.
 */
import { type AppError, appError } from "../lib/core/app-error.ts";
import type { NodePaths } from "../lib/core/paths.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { Secret } from "../lib/core/secret.ts";
import { waitForManifestStacks } from "../k0s/manifests/query.ts";
import type { K0sUnitName } from "../k0s/paths.ts";
import { readConfiguredCharts, readChartStates, waitForCharts, waitForHelmIdle } from "../k0s/charts/query.ts";
import type { ChartState } from "../k0s/charts/parse.ts";
import { chartStatesBeforeChange } from "../k0s/charts/progress.ts";
import { restartK0sAndWait, k0sServiceName } from "../k0s/service/control.ts";
import { withResizeHint } from "../k0s/volumes/resize-hint.ts";
import type { OperationStep } from "../api/records.ts";
import type { RenderedFileDigests } from "../state/model.ts";
import type { PlannedApply } from "./service/model.ts";
import { backUpHandEditedFiles } from "./keep-hand-edits.ts";
import type { ApplyPlan, PlannedFileChange } from "./plan.ts";
import {
  closeUndoRecord,
  restartK0sWithoutWaiting,
  setUndoRecordConfirmation,
  restoreUndoSnapshotWithRetry,
  takeUndoSnapshot,
} from "./undo/undo.ts";
import type { UncommittedApply, UndoRecord } from "./undo/model.ts";
import { sha256Of } from "../lib/core/sha256.ts";
import { manifestStackNamesOfFiles, APPLY_STEPS } from "./steps.ts";
import { applyConfigPartFiles, fillSecretsAndValidateFiles } from "../provision/parts/change.ts";
import { waitUntilPruned } from "./prune/wait.ts";
import { stopK0sForMove } from "./move/stop-k0s.ts";
import { resolveWireguardKeys } from "./overlay.ts";
import { resolveOutboundPasswords } from "./passwords.ts";
import { checkConfigFileNotDirectory, replaceConfigFile } from "./config-file.ts";
import { withStoredVrrpPassword } from "./vrrp-password.ts";

export interface ApplyInput extends Pick<PlannedApply, "plan" | "proposal" | "text"> {
  readonly operation: string;
  /**
   * The resolved secrets, by field path. A secret that was known only to its source is read from the file already on
   * the node.
   */
  readonly secrets: ReadonlyMap<string, Secret>;
  /** The file digests of the baseline. */
  readonly rendered: RenderedFileDigests;
  /** The hash of the baseline's document, which is also the content of /etc/corium/config.yaml. */
  readonly sourceSha256: string;
  /** The database ID of the baseline's document. */
  readonly baselineId?: number;
  /** Returns the summary of the render inputs that is stored in the baseline. */
  readonly inputsWith: (
    secrets: ReadonlyMap<string, Secret>,
  ) => Pick<UncommittedApply, "inputHash" | "secretFingerprints" | "moved" | "grown">;
  /** How long k0s may take to respond before the files are rolled back. */
  readonly timeoutMs?: number;
}

export interface ApplyDocumentDependencies {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "stateDir" | "config">;
  readonly report: (message: string) => void;
  readonly onStep: (step: Pick<OperationStep, "id" | "title">, state: OperationStep["state"]) => void;
  /** Stores the document and the new baseline. Both are durable when this returns. */
  readonly record: (change: UncommittedApply) => Result<void, AppError>;
  /**
   * Runs between writing and restarting, to wait until the other controllers have written their files. An error rolls
   * the change back.
   */
  readonly hold?: () => Promise<Result<void, AppError>>;
  /**
   * Returns true if no other controller restarts after this one. Valid only after `hold`. Until the last restart, the
   * leader may still run the old add-ons.
   */
  readonly isLast?: () => boolean;
  /** Waits after the restart until this controller has rejoined the cluster. */
  readonly settle?: () => Promise<Result<void, AppError>>;
  /** Updates the etcd peer URL after a controller's address change has been recorded. */
  readonly updateEtcdPeer?: () => Promise<Result<void, AppError>>;
  /** Updates the labels and taints of the Kubernetes Node after the change has been recorded. */
  readonly updateNode?: () => Promise<Result<void, AppError>>;
  /**
   * Set when another controller is the leader. Only the leader applies manifests and knows which objects the cluster
   * rejects.
   */
  readonly isFollower?: true;
  /** Waits for an operator to confirm the change before it is recorded. An error rolls the change back. */
  readonly confirm?: (change: UncommittedApply, record: UndoRecord) => Promise<Result<void, AppError>>;
}

/** The state in which an apply left the node. */
export type ApplyDocumentResult =
  | { readonly status: "unchanged" }
  | { readonly status: "reconciled"; readonly restarted: readonly string[]; readonly written: readonly string[] }
  /** The node runs the document, but Helm failed to install or upgrade a release. Nothing is rolled back. */
  | { readonly status: "chart-failed"; readonly error: AppError }
  /** The node runs the document, but k0s failed to apply or delete objects of its manifests. Nothing is rolled back. */
  | { readonly status: "manifests-refused"; readonly error: AppError }
  /** The node has its new address, but etcd still has the old one. Nothing is rolled back. */
  | { readonly status: "etcd-untold"; readonly error: AppError }
  /** The node runs the document, but its Kubernetes Node lacks the labels or taints. Nothing is rolled back. */
  | { readonly status: "node-not-updated"; readonly error: AppError }
  /** The apply failed before it changed anything. */
  | { readonly status: "failed"; readonly error: AppError }
  /** The apply changed the node, failed, and restored the previous state. */
  | { readonly status: "rolled-back"; readonly error: AppError }
  /** The rollback failed. `recoverOpenUndoRecords` will retry it, and no other apply runs until it succeeds. */
  | { readonly status: "stuck"; readonly error: AppError };

/**
 * Executes an apply plan and rolls back on failure. The plan must be based on the current baseline and must not be
 * refused. Callers run `recoverOpenUndoRecords` first and run one apply at a time.
 */
export async function applyDocument(input: ApplyInput, ports: ApplyDocumentDependencies): Promise<ApplyDocumentResult> {
  const { plan } = input;
  const { host, paths } = ports;
  if (plan.diff.result === "unchanged") return { status: "unchanged" };
  if (plan.diff.result === "refused") {
    return { status: "failed", error: appError("not-applicable", "this change is refused") };
  }
  const newSecrets = (plan.newSecrets ?? []).flatMap(({ field, secret }) => (secret ? [[field, secret] as const] : []));
  const stored = await withStoredVrrpPassword(host, new Map([...input.secrets, ...newSecrets]));
  const keys = stored.ok ? await resolveWireguardKeys(ports, input.proposal, plan.files, stored.value) : stored;
  const secrets = keys.ok ? await resolveOutboundPasswords(ports, input.proposal, plan.diff.fields, keys.value) : keys;
  if (!secrets.ok) return { status: "failed", error: secrets.error };
  const changes = await runStep(ports, APPLY_STEPS.check, () => prepareChanges(plan, secrets.value, host));
  if (!changes.ok) return { status: "failed", error: changes.error };
  const snapshot = await runStep(ports, APPLY_STEPS.snapshot, async () => {
    const pathCheck = await checkConfigFileNotDirectory(host, paths.config);
    if (!pathCheck.ok) return pathCheck;
    const kept = await backUpHandEditedFiles(host, paths.stateDir, plan.handEdits ?? []);
    if (!kept.ok) return kept;
    return takeUndoSnapshot(host, {
      stateDir: paths.stateDir,
      operation: input.operation,
      plan: { ...plan, files: changes.value },
      restarts: plan.restarts,
      documentSha256: sha256Of(input.text),
      sourceSha256: input.sourceSha256,
      ...(input.baselineId === undefined ? {} : { baselineId: input.baselineId }),
    });
  });
  if (!snapshot.ok) return { status: "failed", error: snapshot.error };
  const chartsBefore = plan.charts.length === 0 ? undefined : await readChartStates(host);
  const runs =
    ports.hold === undefined ? new Map<K0sUnitName, number>() : await readMainPids(host, snapshot.value.restarts);
  const before = { record: snapshot.value, runs };
  const stopped = await stopK0sForMove(ports, snapshot.value);
  const written = stopped.ok ? await writeChanges(ports, changes.value) : stopped;
  if (!written.ok) return rollBack(ports, input, before, written.error);
  const charts = await chartsToAwait(ports, plan.charts, chartsBefore?.ok === true ? chartsBefore.value : new Map());
  const done = await restartUnits(input, ports, snapshot.value);
  if (!done.ok) return rollBack(ports, input, before, done.error);
  const change: UncommittedApply = {
    text: input.text,
    rendered: digestsAfter(input.rendered, changes.value),
    ...input.inputsWith(secrets.value),
    charts,
  };
  return confirmAndRecordApply(input, ports, before, change);
}

/**
 * Returns the charts to wait for and their earlier states. A chart whose earlier state is unknown counts as absent, so
 * any existing release is accepted as the new one.
 */
async function chartsToAwait(
  { host, isLast }: ApplyDocumentDependencies,
  names: readonly string[],
  beforeWrite: ReadonlyMap<string, ChartState>,
): Promise<UncommittedApply["charts"]> {
  if (names.length === 0 || isLast?.() === false) return { names: [], before: [] };
  if (isLast === undefined) return { names, before: [...beforeWrite] };
  // The other controllers have restarted in the meantime, and one of them may already be the leader and run the new
  // add-ons.
  const now = await readChartStates(host);
  const snapshots = now.ok ? [beforeWrite, now.value] : [beforeWrite];
  return { names, before: [...chartStatesBeforeChange(snapshots, await readConfiguredCharts(host))] };
}

/**
 * Runs the final steps of an apply whose files are in place: confirm, record, then wait for charts and manifests. Also
 * resumes an apply that an earlier process started.
 */
export async function confirmAndRecordApply(
  input: Pick<ApplyInput, "timeoutMs">,
  ports: ApplyDocumentDependencies,
  before: PreApplyState,
  change: UncommittedApply,
): Promise<ApplyDocumentResult> {
  const { record } = before;
  const { confirm } = ports;
  const confirmed =
    confirm === undefined ? ok(undefined) : await runStep(ports, APPLY_STEPS.confirm, () => confirm(change, record));
  const recorded = confirmed.ok
    ? await runStep(ports, APPLY_STEPS.record, async () => ports.record(change))
    : confirmed;
  if (!recorded.ok) return rollBack(ports, input, before, recorded.error);
  const finished = await finishApply(change.text, ports, record);
  // The change is recorded and can no longer be rolled back. The next start finishes any remaining cleanup.
  if (!finished.ok) ports.report(`the change was recorded, but cleanup failed: ${finished.error.message}`);
  if (change.moved?.hasPeerAddress === true && ports.updateEtcdPeer !== undefined) {
    const etcdResult = await runStep(ports, APPLY_STEPS.etcd, ports.updateEtcdPeer);
    const hint =
      "the node retries automatically and reports the result in an event; do not join a controller until it succeeds";
    if (!etcdResult.ok) return { status: "etcd-untold", error: { ...etcdResult.error, hint } };
  }
  const updated = ports.updateNode && (await runStep(ports, APPLY_STEPS.labels, ports.updateNode));
  if (updated?.ok === false) return { status: "node-not-updated", error: updated.error };
  const { names } = change.charts;
  if (names.length > 0) {
    const wanted = { names, before: new Map(change.charts.before) };
    const released = await runStep(ports, APPLY_STEPS.charts, () => waitForCharts(ports, wanted));
    if (!released.ok) return { status: "chart-failed", error: withResizeHint(released.error) };
  }
  const { prunes = [] } = record;
  const written = manifestStackNamesOfFiles(record.files.filter(({ after }) => after !== undefined));
  // k0s deletes nothing from a stack that it rejects, so a stack that only loses a file is checked as well.
  const stacks = [...new Set([...written, ...prunes.flatMap(({ stack, isDropped }) => (isDropped ? [] : stack))])];
  if (stacks.length > 0 && ports.isFollower !== true) {
    const applied = await runStep(ports, APPLY_STEPS.manifests, () =>
      waitForManifestStacks(ports, { stacks, sinceMs: record.atMs }),
    );
    if (!applied.ok) return { status: "manifests-refused", error: applied.error };
  }
  const dropped = prunes.flatMap(({ objects }) => objects);
  if (dropped.length > 0 && ports.isLast?.() !== false) {
    const deleted = await runStep(ports, APPLY_STEPS.prune, () => waitUntilPruned(ports, dropped));
    if (!deleted.ok) return { status: "manifests-refused", error: deleted.error };
  }
  return { status: "reconciled", restarted: record.restarts, written: record.files.map(({ path }) => path) };
}

async function runStep<T>(
  ports: ApplyDocumentDependencies,
  stepInfo: Pick<OperationStep, "id" | "title">,
  work: () => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  ports.onStep(stepInfo, "running");
  const result = await work();
  ports.onStep(stepInfo, result.ok ? "done" : "failed");
  return result;
}

/**
 * Fills the secrets into the files and has k0s validate the config. A file that already has the new content stays in
 * the list, because its consumer still has to be notified.
 */
async function prepareChanges(
  plan: ApplyPlan,
  secrets: ReadonlyMap<string, Secret>,
  host: Host,
): Promise<Result<readonly PlannedFileChange[], AppError>> {
  const written = plan.files.flatMap(({ action, file }) => (action === "write" ? [file] : []));
  const prepared = await fillSecretsAndValidateFiles({ host, secrets }, written);
  if (!prepared.ok) return prepared;
  const byPath = new Map(prepared.value.map((file) => [file.path, file]));
  return ok(plan.files.map((change) => ({ ...change, file: byPath.get(change.path) ?? change.file })));
}

/** Writes the changed files and waits for the other controllers if needed. The caller rolls back on any failure. */
async function writeChanges(
  ports: ApplyDocumentDependencies,
  changes: readonly PlannedFileChange[],
): Promise<Result<void, AppError>> {
  const { host, report: warn } = ports;
  const files = changes.map(({ action, path, file }) => (action === "remove" ? { path } : file));
  const written = await runStep(ports, APPLY_STEPS.write, () =>
    applyConfigPartFiles({ host, reason: "apply", warn }, files),
  );
  if (!written.ok) return written;
  const { hold } = ports;
  return hold === undefined ? ok(undefined) : runStep(ports, APPLY_STEPS.hold, hold);
}

function digestsAfter(before: RenderedFileDigests, changes: readonly PlannedFileChange[]): RenderedFileDigests {
  const digests = new Map(Object.entries(before));
  for (const change of changes) {
    if (change.action === "remove") digests.delete(change.path);
    else if (change.isUnrecorded !== true) digests.set(change.path, sha256Of(change.file.content));
  }
  return Object.fromEntries([...digests].toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

async function restartUnits(
  input: ApplyInput,
  ports: ApplyDocumentDependencies,
  record: UndoRecord,
): Promise<Result<void, AppError>> {
  for (const unit of record.restarts) {
    const stepInfo = { id: `apply:restart:${unit}`, title: `restart ${unit}` };
    const done = await runStep(ports, stepInfo, async () => {
      const wait = { unit, ...(input.timeoutMs === undefined ? {} : { timeoutMs: input.timeoutMs }) };
      if (input.plan.diff.charts.length > 0) await waitForHelmIdle(ports);
      const restarted = await restartK0sAndWait(ports, wait);
      return restarted.ok && ports.settle !== undefined ? ports.settle() : restarted;
    });
    if (!done.ok) return done;
  }
  return ok(undefined);
}

async function finishApply(
  text: string,
  { host, paths }: ApplyDocumentDependencies,
  record: UndoRecord,
): Promise<Result<void, AppError>> {
  const source = await replaceConfigFile({ host, paths }, record, text);
  return source.ok ? closeUndoRecord(host, paths.stateDir, record, "applied") : source;
}

export interface PreApplyState {
  readonly record: UndoRecord;
  /** The main PID of each k0s unit before any file was written. */
  readonly runs: ReadonlyMap<K0sUnitName, number>;
}

/**
 * Reads the main PID of each running unit. Stopped units are left out: they have loaded no config, but may be between
 * two restart attempts.
 */
async function readMainPids(host: Host, units: readonly K0sUnitName[]): Promise<ReadonlyMap<K0sUnitName, number>> {
  const runs = new Map<K0sUnitName, number>();
  for (const unit of units) {
    const status = await host.systemd.status(k0sServiceName(unit));
    if (status.ok && status.value.mainPid !== 0) runs.set(unit, status.value.mainPid);
  }
  return runs;
}

const ROLLBACK_RETRY_HINT =
  "the rollback is retried at the next apply or node start; no change is applied until it succeeds";

async function rollBack(
  ports: ApplyDocumentDependencies,
  input: Pick<ApplyInput, "timeoutMs">,
  before: PreApplyState,
  cause: AppError,
): Promise<ApplyDocumentResult> {
  const { host, paths } = ports;
  const { record } = before;
  ports.report("rolling back: restoring the previous files");
  // Mark the record first, so that a start in the middle of the rollback does not wait for confirmation of a
  // half-restored change. If the disk is too full for the mark, restoring the files matters more.
  if (ports.confirm !== undefined) await setUndoRecordConfirmation(host, paths.stateDir, record);
  const undone = await restoreFilesAndRestart(ports, input, before);
  if (undone.ok) {
    const closed = await closeUndoRecord(host, paths.stateDir, record, "undone");
    if (closed.ok) return { status: "rolled-back", error: cause };
    const message = `the change failed (${cause.message}) and was rolled back, but the rollback could not be recorded`;
    return { status: "stuck", error: appError("undo", message, { cause: closed.error, hint: ROLLBACK_RETRY_HINT }) };
  }
  return {
    status: "stuck",
    error: appError("undo", `the change failed (${cause.message}) and could not be rolled back`, {
      cause: undone.error,
      hint: ROLLBACK_RETRY_HINT,
    }),
  };
}

async function restoreFilesAndRestart(
  ports: ApplyDocumentDependencies,
  input: Pick<ApplyInput, "timeoutMs">,
  { record, runs }: PreApplyState,
): Promise<Result<void, AppError>> {
  // Restoring the files matters more than a clean stop.
  await stopK0sForMove(ports, record);
  const restored = await restoreUndoSnapshotWithRetry(ports, ports.paths.stateDir, record);
  if (!restored.ok) return restored;
  const running = runs.size === 0 ? runs : await readMainPids(ports.host, record.restarts);
  for (const unit of record.restarts) {
    // A process that has run since before the apply never read the new files, so it needs no restart.
    if (runs.has(unit) && runs.get(unit) === running.get(unit)) continue;
    const wait = { unit, ...(input.timeoutMs === undefined ? {} : { timeoutMs: input.timeoutMs }) };
    const back = await (record.wasHeld ? restartK0sWithoutWaiting(ports.host, unit) : restartK0sAndWait(ports, wait));
    // The files are restored and nothing more can be done here. k0s keeps retrying by itself.
    if (!back.ok) ports.report(`${unit} does not respond with the previous files either: ${back.error.message}`);
  }
  return ok(undefined);
}
