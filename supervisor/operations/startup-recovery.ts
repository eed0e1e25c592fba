/**
 * Recovers at daemon startup from an apply, CNI handover, restore or trial boot that a power loss interrupted. k0s is
 * held back until the rollback is complete. Otherwise it would install a new add-on from the half-applied files, and
 * then uninstall it with its data once the files are restored.
 */
import { K0S_UNITS } from "../../k0s/paths.ts";
import { k0sServiceName } from "../../k0s/service/control.ts";
import { recoverCniHandover } from "../../apply/handover/hand-over.ts";
import { resumeConfirmationWaits } from "../../apply/operation.ts";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { syncRevokedSshKeys } from "../../apply/revoked-ssh-keys.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { NOT_MOUNTED_CODE } from "../../apply/undo/undo.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import { recordRenewedSlotAsGood, checkK0sNotOlderThanDatastore } from "../upgrade/status.ts";
import { finalizeInterruptedGoodTrial } from "../upgrade/keep-release.ts";
import { needsFilesRolledBack, findInterruptedTrial, recoverInterruptedTrial } from "../upgrade/rollback.ts";
import type { BootFacts, NodePaths } from "../../lib/core/paths.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { repairImageBundleImportOrder } from "../../provision/images/order.ts";
import { k0sStartBlockerPath } from "../node/lifecycle/k0s-hold.ts";
import { isResetInProgress } from "../node/lifecycle/reset-files.ts";
import { addConfigFileToHistory } from "../node/document/reconcile-document.ts";
import { recoverInterruptedRestore } from "../restore/in-service.ts";
import { finishInterruptedOperations, listInterruptedOperations, getOperationHandle } from "../../state/runner.ts";

const RETRY_INTERVAL_MS = 2_000;

export interface StartupRecoveryDependencies extends ApplyDependencies {
  readonly paths: ApplyDependencies["paths"] & Pick<NodePaths, "runDir" | "config" | "resetIntent" | "resetErasing">;
  /** Absent when not running on a node. */
  readonly boot?: BootFacts | undefined;
  readonly emit: (line: string) => void;
}

/**
 * Recovery nearly always finishes before this returns. If it must wait for a data disk, or for something else that
 * blocks a trial rollback, `waiting` is set. That promise resolves once everything is rolled back and k0s is started,
 * or when the signal is aborted.
 */
export async function recoverInterruptedChanges(
  ports: StartupRecoveryDependencies,
  signal: AbortSignal,
): Promise<{ readonly waiting?: Promise<void> }> {
  // Hold k0s first. If this process died during the rollback, systemd would otherwise start k0s alongside the restarted
  // daemon.
  if (needsTrialRollback(ports)) await holdK0s(ports, "a failed upgrade is being rolled back");
  return (await attemptRecovery(ports)) === "waits" ? { waiting: retryUntilRecovered(ports, signal) } : {};
}

/**
 * Used when the disk was booted in a different machine. Nothing is rolled back, because that could affect the cluster.
 * An operation that needs a rollback stays open until the boot after the move is confirmed.
 */
export async function postponeInterruptedChangeRecovery({
  host,
  paths,
  state,
}: Pick<StartupRecoveryDependencies, "host" | "paths" | "state">): Promise<void> {
  if (listInterruptedOperations(state).some(({ mayWait }) => mayWait)) return;
  finishInterruptedOperations(state, host.clock.nowMs(), { isResetting: await isResetInProgress(host, paths) });
}

async function retryUntilRecovered(ports: StartupRecoveryDependencies, signal: AbortSignal): Promise<void> {
  do await ports.host.clock.sleep(RETRY_INTERVAL_MS, signal);
  while (!signal.aborted && (await attemptRecovery(ports)) === "waits");
}

const findAbandonedTrial = ({ state, boot }: StartupRecoveryDependencies) =>
  boot && findInterruptedTrial({ state, boot });

function needsTrialRollback(ports: StartupRecoveryDependencies): boolean {
  const trial = findAbandonedTrial(ports);
  return trial !== undefined && needsFilesRolledBack(trial);
}

async function holdK0s({ host, paths, emit }: StartupRecoveryDependencies, reason: string): Promise<void> {
  const held = await host.files.write(k0sStartBlockerPath(paths.runDir), `${reason}\n`, { mode: 0o644 });
  if (!held.ok) emit(formatError(held.error));
}

/** Removes the k0s hold and starts k0s, even if an earlier daemon process set the hold. */
async function releaseK0s({ host, paths, emit }: StartupRecoveryDependencies): Promise<Result<void, AppError>> {
  const held = await host.files.stat(k0sStartBlockerPath(paths.runDir));
  if (!held.ok) return held;
  if (held.value === null) return ok(undefined);
  const released = await host.files.remove(k0sStartBlockerPath(paths.runDir));
  if (!released.ok) return released;
  for (const unit of K0S_UNITS.map(k0sServiceName)) {
    const started = await host.systemd.start(unit, { noBlock: true });
    if (!started.ok && started.error.code !== "unit-not-found") emit(formatError(started.error));
  }
  return released;
}

async function recover(ports: StartupRecoveryDependencies): Promise<Result<void, AppError>> {
  const applies = await recoverInterruptedApplies(ports);
  if (ports.boot !== undefined) {
    await finalizeInterruptedGoodTrial({ ...ports, boot: ports.boot });
    await recordRenewedSlotAsGood({ ...ports, boot: ports.boot });
  }
  if (ports.boot !== undefined && findAbandonedTrial(ports) !== undefined) {
    // Waiting cannot fix a damaged undo record, and the trial's own snapshot does not need it.
    return applies.ok || applies.error.code === "undo-record"
      ? recoverInterruptedTrial({ ...ports, boot: ports.boot })
      : applies;
  }
  const handover = applies.ok ? await recoverCniHandover(ports) : applies;
  return handover.ok ? recoverInterruptedRestore(ports) : handover;
}

/**
 * Makes one recovery attempt. Operations stay open while it waits, so nothing else can start on a half-changed node.
 */
async function attemptRecovery(ports: StartupRecoveryDependencies): Promise<"over" | "waits"> {
  const { host, state, boot, emit } = ports;
  const recovered = state.baseline.get() === undefined ? ok(undefined) : await recover(ports);
  if (!recovered.ok) {
    const isUnmounted = recovered.error.code === NOT_MOUNTED_CODE;
    if (isUnmounted || findAbandonedTrial(ports) !== undefined) {
      reportWaiting(
        ports,
        `${isUnmounted ? "" : "retrying the rollback of the trial boot: "}${recovered.error.message}`,
      );
      await (isUnmounted || needsTrialRollback(ports) ? holdK0s(ports, recovered.error.message) : releaseK0s(ports));
      return "waits";
    }
    emit(formatError(recovered.error));
  }
  if (recovered.ok) await resumeConfirmationWaits(ports);
  finishInterruptedOperations(state, host.clock.nowMs(), { isResetting: await isResetInProgress(host, ports.paths) });
  await addConfigFileToHistory(ports);
  // An older release records a revoked SSH key without acting on it.
  const synced = await syncRevokedSshKeys(ports);
  if (!synced.ok) emit(formatError(synced.error));
  // Repair the import order now, because k0s imports the image bundles as soon as it starts.
  const ordered = await repairImageBundleImportOrder(host);
  if (!ordered.ok) emit(formatError(ordered.error));
  const mayStart = boot === undefined ? ok(undefined) : await checkK0sNotOlderThanDatastore({ ...ports, boot });
  if (mayStart.ok) return (await releaseK0s(ports)).ok ? "over" : "waits";
  await holdK0s(ports, [mayStart.error.message, mayStart.error.hint].filter(Boolean).join("; "));
  const message = formatError(mayStart.error);
  state.events.add({ atMs: host.clock.nowMs(), kind: "k0s-held", severity: "error", message });
  emit(message);
  return "over";
}

function reportWaiting({ host, state, emit }: StartupRecoveryDependencies, message: string): void {
  const atMs = host.clock.nowMs();
  for (const { id, mayWait, message: before } of listInterruptedOperations(state)) {
    if (mayWait !== true || before === message) continue;
    getOperationHandle({ host, state }, id).report(message);
    state.events.add({ atMs, kind: "apply-waits", severity: "warning", message });
    emit(message);
  }
}
