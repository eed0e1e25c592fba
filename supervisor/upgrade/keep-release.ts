/** Finishes a trial boot whose slot has been marked good. */
import { lt } from "semver";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { OperationOutcome } from "../../state/operations.ts";
import { listInterruptedOperations, type OperationHandle, takeOperationOwnership } from "../../state/runner.ts";
import { deleteDatastoreColdCopy } from "./cold-copy.ts";
import { deleteIncomingUpgradeBundle } from "./inbox.ts";
import type { UpgradeNodeDependencies } from "./model.ts";
import {
  describeTrialSubject,
  readSlotReleases,
  readTrialRecord,
  isBootedRelease,
  type TrialBootRecord,
  trialFlagPath,
  withFailedRelease,
  withoutFailedRelease,
  writeSlotReleases,
} from "./records.ts";
import { UPGRADE_STEPS } from "./steps.ts";

/**
 * Finishes a trial boot whose release stays installed. `gateFailure` is set if the slot had to be marked good before
 * the Kubernetes health check (gate B) and then failed that check.
 */
export async function finalizeGoodTrialBoot(
  ports: UpgradeNodeDependencies,
  trial: TrialBootRecord,
  run: OperationHandle,
  gateFailure: AppError | undefined,
): Promise<void> {
  const { host, paths, state } = ports;
  const { from, to, isRollback } = trial;
  await deleteDatastoreColdCopy(host, trial.operation);
  await deleteIncomingUpgradeBundle(ports);
  const isSameRelease = trial.kernelArgs !== undefined;
  const releases = {
    ...withoutFailedRelease(readSlotReleases(state, to), to.release),
    ...(isSameRelease && { slots: { A: to.release, B: to.release }, failedKernelArgs: undefined }),
    good: to.slot,
    isStaged: false,
  };
  const isOldReleaseAbandoned = !isSameRelease && (isRollback || lt(to.release.version, from.release.version));
  const reason = `it was replaced by a ${isRollback ? "rollback" : "downgrade"}`;
  const abandoned = { release: from.release, atMs: host.clock.nowMs(), reason };
  const message = `${describeTrialSubject(trial)} ${gateFailure === undefined ? "is marked good" : `failed its trial boot but cannot be rolled back: ${gateFailure.message}`}`;
  const outcome: OperationOutcome =
    gateFailure === undefined ? { phase: "succeeded" } : { phase: "failed", failureReason: message };
  state.transaction(() => {
    writeSlotReleases(state, isOldReleaseAbandoned ? withFailedRelease(releases, abandoned) : releases);
    state.meta.remove("trial");
    state.meta.remove("network-trials");
    run.end(outcome, { kind: "upgraded", severity: gateFailure === undefined ? "info" : "error", message });
  });
  await host.files.remove(trialFlagPath(paths.stateDir, to.slot));
}

/**
 * Runs at daemon startup. A trial whose slot is marked good before the Kubernetes health check (gate B) removes its
 * flag file, so no unit resumes it after a reboot and it must be finished here.
 */
export async function finalizeInterruptedGoodTrial(ports: UpgradeNodeDependencies): Promise<void> {
  const { host, paths, state } = ports;
  const trial = readTrialRecord(state);
  if (
    trial?.reached !== "k0s" ||
    !isBootedRelease(ports, trial.to) ||
    !listInterruptedOperations(state).some(({ id }) => id === trial.operation)
  )
    return;
  const flag = await host.files.stat(trialFlagPath(paths.stateDir, trial.to.slot));
  if (!flag.ok || flag.value !== null) return;
  const run = takeOperationOwnership(ports, trial.operation);
  run.onStep(UPGRADE_STEPS.gateB, "failed");
  await finalizeGoodTrialBoot(
    ports,
    trial,
    run,
    appError(
      "cut",
      "health gate B was interrupted by a crash of the trial process, a kernel panic, a hang or a power loss",
    ),
  );
}
