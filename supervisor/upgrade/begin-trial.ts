/**
 * Implements the old release's part of an upgrade or rollback: it takes a backup and a snapshot, records the trial and
 * boots the other slot once.
 */
import { runBootStateRequest } from "../../boot/run-bootstate.ts";
import { listSlotArgs } from "../../boot/slot-args.ts";
import { checkUpgradeAllowed } from "../../lib/bundle/upgrade-rules.ts";
import { type TrialBootBody, TRIAL_HEALTH_TIMEOUT_SECONDS } from "../../api/upgrade.ts";
import { waitForHelmIdle } from "../../k0s/charts/query.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runOrFail } from "../../disks/tool.ts";
import { beginOperation, type OperationHandle } from "../../state/runner.ts";
import { createPreUpgradeBackup, checkPreUpgradeBackupPossible } from "./pre-upgrade-backup.ts";
import { readPersistentKernelArgs, readPreStartHealth, captureKubernetesHealth } from "./inspect.ts";
import type { OsUpgradeStartOptions, UpgradeStartResult, UpgradeDependencies } from "./model.ts";
import { findDatastoreToConvert, planUpgrade } from "./plan.ts";
import {
  describeTrialSubject,
  type ReleaseInSlot,
  type TrialBootRecord,
  trialFlagPath,
  writeTrialRecord,
} from "./records.ts";
import { readSlotEnvOfRelease } from "./slots.ts";
import { snapshotStateBeforeUpgrade } from "./snapshot.ts";
import { upgradeBusyFailure, findDatastoreK0sVersion, type NodeSlotState, readNodeSlotState } from "./status.ts";
import { UPGRADE_STEPS_WITHOUT_BACKUP, UPGRADE_STEPS } from "./steps.ts";
import { rollBackTrial } from "./rollback.ts";
import { checkReleaseKeepsSettings } from "./document-lint.ts";

/** The reboot is delayed this long so that the API response reaches the client first. */
const RESPONSE_GRACE_MS = 1_000;
const RETRY_MS = 10_000;

type TrialParameters = Pick<TrialBootRecord, "isRollback" | "from" | "to" | "settleMs" | "kernelArgs">;

export const getSettleMs = ({ settleSeconds = TRIAL_HEALTH_TIMEOUT_SECONDS.usual }: TrialBootBody): number =>
  settleSeconds * 1000;

export async function startTrialBoot(
  ports: UpgradeDependencies,
  request: TrialBootBody & OsUpgradeStartOptions,
  isRollback: boolean,
): Promise<UpgradeStartResult> {
  const node = await readNodeSlotState(ports);
  if (!node.ok) return node;
  const sides = selectTrialSlots(ports, node.value, isRollback);
  if (!sides.ok) return sides;
  const { from, to } = sides.value;
  const slotEnv = await readSlotEnvOfRelease(ports, to.slot, to.release);
  if (!slotEnv.ok) return slotEnv;
  const runningArgs = await readPersistentKernelArgs(ports);
  if (!runningArgs.ok) return runningArgs;
  // After a change of kernel arguments both slots hold the same release, and a rollback restores the earlier arguments.
  const kernelArgs = from.release.digest === to.release.digest ? slotEnv.value.args : undefined;
  const plan = planUpgrade({
    document: node.value.document,
    from: from.release,
    to: to.release,
    ...(kernelArgs !== undefined && { kernelArgs: { from: runningArgs.value, to: kernelArgs } }),
  });
  // Return a dry run before checking the backup, because cctl creates its backup key only after the operator has
  // confirmed the plan.
  if (request.isDryRun) return ok({ plan, ended: Promise.resolve() });
  const isBackedUp = plan.backupFolder !== undefined && request.skipBackup !== true;
  const ready = isBackedUp ? await checkPreUpgradeBackupPossible(ports, request) : ok(undefined);
  if (!ready.ok) return ready;
  const run = beginOperation(
    ports,
    "upgrade",
    request.requester,
    isBackedUp ? [UPGRADE_STEPS.backup, ...UPGRADE_STEPS_WITHOUT_BACKUP] : UPGRADE_STEPS_WITHOUT_BACKUP,
  );
  if (!run.ok) return upgradeBusyFailure(run.error);
  const parameters = {
    isRollback,
    from,
    to,
    settleMs: getSettleMs(request),
    ...(kernelArgs !== undefined && { kernelArgs }),
  };
  const execute = async (): Promise<void> => {
    const backUp = () => createPreUpgradeBackup(ports, node.value, request, run.value);
    const releases = isBackedUp ? await run.value.step(UPGRADE_STEPS.backup, backUp) : ok(node.value.releases);
    if (!releases.ok) return failUpgradeOperation(run.value, releases.error);
    return rebootIntoTrial(ports, { ...node.value, releases: releases.value }, parameters, run.value);
  };
  return ok({ plan, operation: run.value.id, ended: execute() });
}

export const failUpgradeOperation = (run: OperationHandle, error: AppError): void =>
  run.fail(formatError(error), { kind: "upgrade-failed", severity: "error", message: error.message });

function selectTrialSlots(
  { state }: UpgradeDependencies,
  node: NodeSlotState,
  isRollback: boolean,
): Result<{ readonly from: ReleaseInSlot; readonly to: ReleaseInSlot }, AppError> {
  const { releases, other } = node;
  const running = releases.slots[releases.good];
  if (running === undefined || other.release === undefined || releases.isStaged === isRollback) {
    return isRollback
      ? fail("no-previous", "the other slot has no previous release to roll back to", {
          hint: "to install an older bundle, run `cctl upgrade NODE FILE --allow-downgrade`",
        })
      : fail("not-staged", "no release is staged", { hint: "cctl upgrade NODE FILE" });
  }
  // Consent was given at staging, or is implied by the rollback. Only the checks that no consent can override are
  // repeated.
  const consent = { kubernetes: true, allowDowngrade: true, changeVariant: true };
  const compatible = checkUpgradeAllowed({
    running,
    offered: other.release,
    datastoreK0s: findDatastoreK0sVersion(node),
    hasEncryptedSecrets: node.hasEncryptedSecrets,
    failed: [],
    consent,
  });
  if (!compatible.ok && running.digest !== other.release.digest) return compatible;
  const keepsSettings = checkReleaseKeepsSettings(state, running, other.release);
  if (!keepsSettings.ok) return keepsSettings;
  return ok({ from: { slot: releases.good, release: running }, to: { slot: other.slot, release: other.release } });
}

export async function rebootIntoTrial(
  ports: UpgradeDependencies,
  node: NodeSlotState,
  parameters: TrialParameters,
  run: OperationHandle,
): Promise<void> {
  const { host, state, boot } = ports;
  const rebootAtMs = host.clock.monotonicMs() + RESPONSE_GRACE_MS;
  const recorded = await run.step(UPGRADE_STEPS.snapshot, async () => {
    if (node.document.role !== "worker") await waitForHelmIdle({ host, report: run.report });
    return recordTrial(ports, node, parameters, run.id);
  });
  if (!recorded.ok) return failUpgradeOperation(run, recorded.error);
  const { slot } = parameters.to;
  const armed = await run.step(UPGRADE_STEPS.arm, () => runBootStateRequest(host, boot, { kind: "set-primary", slot }));
  if (armed.ok) {
    const message = `rebooting into ${describeTrialSubject(parameters)} for a trial boot`;
    run.onStep(UPGRADE_STEPS.reboot, "running");
    run.report(message);
    state.events.add({ atMs: host.clock.nowMs(), kind: "upgrade-trial", severity: "info", message });
    await host.clock.sleep(Math.max(0, rebootAtMs - host.clock.monotonicMs()));
  }
  const rebooted = armed.ok ? await runOrFail(host, ["systemctl", "--no-block", "reboot"]) : armed;
  if (rebooted.ok) return;
  const trial = { ...recorded.value, verdict: { reason: rebooted.error.message, isBlameless: true } };
  writeTrialRecord(state, trial);
  // Keep retrying the rollback, because the slot may be armed and nothing else would end the operation.
  while (!(await rollBackTrial(ports, trial)).ok) await host.clock.sleep(RETRY_MS);
}

/**
 * Writes the trial flag and then the trial record, both before the slot is armed, so that a trial boot is always
 * supervised.
 */
async function recordTrial(
  ports: UpgradeDependencies,
  node: NodeSlotState,
  parameters: TrialParameters,
  operation: string,
): Promise<Result<TrialBootRecord, AppError>> {
  const { host, paths, state } = ports;
  const { document } = node;
  const ground = await readPreStartHealth(ports, document);
  if (!ground.ok) return ground;
  // The gates must not miss an argument that this trial removes on purpose.
  const kernelArgs = parameters.kernelArgs ?? parameters.to.release.signedKernelArgs;
  const expected = ground.value.arguments.filter(
    (argument) => kernelArgs === undefined || listSlotArgs(kernelArgs).includes(argument),
  );
  const before = {
    ground: { ...ground.value, arguments: expected },
    cluster: await captureKubernetesHealth(ports, document),
  };
  const snapshot = await snapshotStateBeforeUpgrade(ports, node);
  if (!snapshot.ok) return snapshot;
  const flagged = await host.files.write(trialFlagPath(paths.stateDir, parameters.to.slot), "", { mode: 0o600 });
  if (!flagged.ok) return flagged;
  const converts = findDatastoreToConvert(document, parameters.from.release, parameters.to.release);
  const trial: TrialBootRecord = {
    ...parameters,
    operation,
    askedIn: state.bootId,
    before,
    snapshot: snapshot.value,
    ...(converts && { converts }),
  };
  writeTrialRecord(state, trial);
  return ok(trial);
}
