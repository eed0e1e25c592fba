/**
 * Rolls back a trial boot that did not finish. The old release runs this at daemon startup, before k0s. It is safe to
 * run again after an interruption at any point.
 */
import { runBootStateRequest } from "../../boot/run-bootstate.ts";
import { k0sUnitNameOf } from "../../k0s/argv.ts";
import { isUnitActiveOrStarting, k0sServiceName } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { listInterruptedOperations, takeOperationOwnership } from "../../state/runner.ts";
import { restoreDatastoreColdCopy, FAILED_TRIAL_DATASTORE_PATH } from "./cold-copy.ts";
import type { UpgradeNodeDependencies } from "./model.ts";
import {
  describeTrialSubject,
  readSlotReleases,
  readTrialRecord,
  isBootedRelease,
  type TrialBootRecord,
  trialFlagPath,
  withFailedRelease,
  withReleaseStagedInSlot,
  writeSlotReleases,
  writeTrialRecord,
} from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { checkTrialMountsPresent, restorePreUpgradeSnapshot } from "./snapshot.ts";
import { readAppliedConfig } from "./status.ts";

type TrialWithVerdict = TrialBootRecord & Required<Pick<TrialBootRecord, "verdict">>;

const REBOOT_CAUSES = "a kernel panic, a hang or a power loss";

/**
 * Returns the trial that no process will continue. When the trial slot boots, its unit continues the trial, except in
 * the boot that requested it.
 */
export function findInterruptedTrial(
  ports: Pick<UpgradeNodeDependencies, "state" | "boot">,
): TrialBootRecord | undefined {
  const trial = readTrialRecord(ports.state);
  if (trial === undefined || !listInterruptedOperations(ports.state).some(({ id }) => id === trial.operation))
    return undefined;
  return isBootedRelease(ports, trial.to) && trial.askedIn !== ports.state.bootId ? undefined : trial;
}

export const needsFilesRolledBack = ({ reached, isPutBack }: TrialBootRecord): boolean =>
  (reached === "render" || reached === "k0s") && isPutBack !== true;

/** `error.code` is `NOT_MOUNTED_CODE` while a disk that files must be restored to is missing. */
export async function recoverInterruptedTrial(ports: UpgradeNodeDependencies): Promise<Result<void, AppError>> {
  const { state } = ports;
  const trial = findInterruptedTrial(ports);
  if (trial === undefined) return ok(undefined);
  if (!isBootedRelease(ports, trial.from) && !isBootedRelease(ports, trial.to)) {
    // An etcd that the newer k0s may have written cannot be rolled back, so the baseline must keep the newer version.
    const rolledBack =
      trial.converts === "etcd" && trial.reached === "k0s"
        ? ok(undefined)
        : await restoreFilesAndDatastore(ports, trial);
    if (!rolledBack.ok) return rolledBack;
    return endTrialOperation(
      ports,
      trial,
      "failed",
      "the OS was renewed from boot media before the trial boot had finished",
    );
  }
  const lastMessage = state.operations.get(trial.operation)?.message;
  const verdict = trial.verdict === undefined ? await findVerdict(ports, trial, lastMessage) : ok(trial.verdict);
  if (!verdict.ok) return verdict;
  const decided = { ...trial, verdict: verdict.value };
  // Store the verdict now, because the evidence it is based on is about to be cleared.
  writeTrialRecord(state, decided);
  return rollBackTrial(ports, decided);
}

/**
 * Determines why a trial failed if the release recorded no verdict. `lastMessage` is the last progress message of its
 * operation.
 */
async function findVerdict(
  ports: UpgradeNodeDependencies,
  { to, reached, kernelArgs }: TrialBootRecord,
  lastMessage: string | undefined,
): Promise<Result<TrialWithVerdict["verdict"], AppError>> {
  const blameRelease = (reason: string) => ok({ reason, isBlameless: false });
  const note = await ports.host.files.readText(trialFlagPath(ports.paths.stateDir, to.slot));
  if (note.ok && note.value !== "") return blameRelease(note.value);
  if (reached !== undefined) {
    return blameRelease(
      `the machine rebooted during the trial boot (${REBOOT_CAUSES})${lastMessage === undefined ? "" : `, last status: ${lastMessage}`}`,
    );
  }
  const env = await readBootEnv(ports);
  if (!env.ok) return env;
  if (env.value.tried !== to.slot)
    return ok({ reason: "the node stopped before the trial slot booted", isBlameless: true });
  return blameRelease(
    `the ${kernelArgs === undefined ? "release" : "node"} did not boot far enough to start Corium (possible causes: a missing root filesystem, ${REBOOT_CAUSES})`,
  );
}

async function restoreFilesAndDatastore(
  ports: UpgradeNodeDependencies,
  trial: TrialBootRecord,
): Promise<Result<void, AppError>> {
  const { host, state } = ports;
  if (!needsFilesRolledBack(trial)) return ok(undefined);
  const node = readAppliedConfig(ports);
  if (!node.ok) return node;
  const mounted = await checkTrialMountsPresent(ports, node.value);
  if (!mounted.ok) return mounted;
  // k0s is running here only if a daemon died before it could set the hold.
  const unit = k0sServiceName(k0sUnitNameOf(node.value.document));
  const k0s = await host.systemd.status(unit);
  const stopped = k0s.ok && isUnitActiveOrStarting(k0s.value) ? await host.systemd.stop(unit) : k0s;
  if (!stopped.ok) return stopped;
  // Handle the cold copy first, because an interrupted copy may have filled the disk.
  const datastoreRestored = await restoreDatastoreColdCopy(host, trial.operation);
  const restored = datastoreRestored.ok ? await restorePreUpgradeSnapshot(ports, trial, node.value) : datastoreRestored;
  if (restored.ok) writeTrialRecord(state, { ...trial, isPutBack: true });
  return restored;
}

export async function rollBackTrial(
  ports: UpgradeNodeDependencies,
  trial: TrialWithVerdict,
): Promise<Result<void, AppError>> {
  const { host, state, boot } = ports;
  const { from, to, reached, verdict, isRollback, kernelArgs } = trial;
  const env = await readBootEnv(ports);
  if (!env.ok) return env;
  // The old slot was chosen in the boot menu for this boot only. The slot that was marked good will finish the trial.
  if (env.value.good === to.slot) return ok(undefined);
  const rolledBack = await restoreFilesAndDatastore(ports, trial);
  if (!rolledBack.ok) return rolledBack;
  const disarmed = await runBootStateRequest(host, boot, { kind: "set-primary", slot: from.slot });
  if (!disarmed.ok) return disarmed;
  // The boot menu must not offer a release that was never good. The target of a rollback was good once and may be the
  // only way to access the node.
  const marked = isRollback
    ? disarmed
    : await runBootStateRequest(host, boot, { kind: "set-state", slot: to.slot, verdict: "bad" });
  if (!marked.ok) return marked;
  if (!verdict.isBlameless) {
    const releases = readSlotReleases(state, from);
    const failure = { atMs: host.clock.nowMs(), reason: verdict.reason };
    const remaining = isRollback ? releases : withReleaseStagedInSlot(releases, to.slot, undefined);
    writeSlotReleases(
      state,
      kernelArgs === undefined
        ? withFailedRelease(remaining, { release: to.release, ...failure })
        : { ...remaining, failedKernelArgs: { args: kernelArgs, ...failure } },
    );
  }
  if (verdict.isBlameless && reached === undefined) {
    return endTrialOperation(
      ports,
      trial,
      "failed",
      `the trial boot of ${describeTrialSubject(trial)} did not start: ${verdict.reason}`,
    );
  }
  const dataLossNote =
    trial.converts === "sqlite" && reached === "k0s"
      ? `; the data that Kubernetes wrote during the trial was moved to ${FAILED_TRIAL_DATASTORE_PATH}`
      : "";
  const message =
    kernelArgs === undefined
      ? `rolled back to ${from.release.version} because ${to.release.version} failed its trial boot: ${verdict.reason}${dataLossNote}`
      : `rolled back to the previous kernel arguments because the new ones failed their trial boot: ${verdict.reason}; the document was not rolled back`;
  return endTrialOperation(ports, trial, "rolled-back", message);
}

async function endTrialOperation(
  ports: UpgradeNodeDependencies,
  trial: TrialBootRecord,
  phase: "failed" | "rolled-back",
  message: string,
): Promise<Result<void, AppError>> {
  const { host, paths, state } = ports;
  const run = takeOperationOwnership(ports, trial.operation);
  state.transaction(() => {
    for (const step of state.operations.get(run.id)?.steps ?? [])
      if (step.state === "running") run.onStep(step, "failed");
    state.meta.remove("trial");
    run.end({ phase, failureReason: message }, { kind: "upgrade-failed", severity: "error", message });
  });
  // A leftover flag is harmless, because a trial boot without a record removes it.
  await host.files.remove(trialFlagPath(paths.stateDir, trial.to.slot));
  return ok(undefined);
}
