/**
 * Implements the new release's part of an upgrade: one boot in which it must pass two health gates and mark its slot
 * good. A rollback does not depend on this release. GRUB has already cleared the trial, so any reboot starts the old
 * slot, whether it is caused by this program, a panic, the watchdog or a power loss.
 */
import { rerenderOnTrialBoot } from "../../apply/rerender/rerender.ts";
import { runBootStateRequest } from "../../boot/run-bootstate.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { runOrFail } from "../../disks/tool.ts";
import { type OperationHandle, takeOperationOwnership } from "../../state/runner.ts";
import { createDatastoreColdCopy } from "./cold-copy.ts";
import { waitForPreStartHealthGate, waitForKubernetesHealthGate } from "./gates.ts";
import type { UpgradeNodeDependencies } from "./model.ts";
import { recordTrialFailure } from "./network-blame.ts";
import { readTrialRecord, isBootedRelease, type TrialBootRecord, trialFlagPath, writeTrialRecord } from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { type AppliedDocumentAndBaseline, readAppliedConfig } from "./status.ts";
import { finalizeGoodTrialBoot } from "./keep-release.ts";
import { UPGRADE_STEPS } from "./steps.ts";

export interface TrialBootDependencies extends UpgradeNodeDependencies {
  /** Signals to systemd that k0s may start. */
  readonly openGate: () => void;
}

interface TrialContext {
  readonly ports: TrialBootDependencies;
  readonly trial: TrialBootRecord;
  readonly run: OperationHandle;
}

/** Returns `going-back` if the trial failed and the machine is rebooting. k0s is then not released. */
export async function runTrialBoot(ports: TrialBootDependencies): Promise<"over" | "going-back"> {
  const { host, state, boot } = ports;
  const trial = readTrialRecord(state);
  if (trial === undefined || !isBootedRelease(ports, trial.to)) {
    if (boot.slot !== undefined) await host.files.remove(trialFlagPath(ports.paths.stateDir, boot.slot));
    return "over";
  }
  const context = { ports, trial, run: takeOperationOwnership(ports, trial.operation) };
  context.run.onStep(UPGRADE_STEPS.reboot, "done");
  const passed = await runGates(context);
  if (passed.ok || (await isSlotKept(context))) {
    ports.openGate();
    await finalizeGoodTrialBoot(ports, trial, context.run, passed.ok ? undefined : passed.error);
    return "over";
  }
  const verdict = await recordTrialFailure(ports, trial, passed.error);
  writeTrialRecord(state, { ...(readTrialRecord(state) ?? trial), verdict });
  const previous = trial.kernelArgs === undefined ? trial.from.release.version : "the previous kernel arguments";
  context.run.report(`rolling back to ${previous}: ${passed.error.message}`);
  const rebooted = await runOrFail(host, ["systemctl", "--no-block", "reboot"]);
  // Throwing still leads to a reboot, because the unit reboots the machine when its program fails.
  if (!rebooted.ok) throw new Error(formatError(rebooted.error));
  return "going-back";
}

async function isSlotKept({ ports, trial }: TrialContext): Promise<boolean> {
  // Decide this without reading the ESP, or a release that cannot read it would reboot into itself forever.
  if (trial.converts === "etcd" && readTrialRecord(ports.state)?.reached === "k0s") return true;
  const env = await readBootEnv(ports);
  return env.ok && env.value.good === trial.to.slot;
}

async function runGates(context: TrialContext): Promise<Result<unknown, AppError>> {
  const { ports, trial, run } = context;
  const { host, state, boot } = ports;
  const markGood = () => run.step(UPGRADE_STEPS.good, () => runBootStateRequest(host, boot, { kind: "mark-good" }));
  const node = readAppliedConfig(ports);
  if (!node.ok) return node;
  const { document } = node.value;
  // If power was lost after the slot was marked good, there is no rollback to prepare for.
  const isGood = await isSlotKept(context);
  if (!isGood) {
    const ready = await prepareForK0s(context, node.value);
    if (!ready.ok) return ready;
    // Mark the slot good before k0s starts, so that the older k0s never opens an etcd that the newer one has written,
    // even after a power loss.
    const marked = trial.converts === "etcd" ? await markGood() : ready;
    if (!marked.ok) return marked;
  }
  writeTrialRecord(state, { ...trial, reached: "k0s" });
  // From now on a reboot starts this slot. With the flag still present, a crashing trial program would cause a reboot
  // loop.
  if (isGood || trial.converts === "etcd") await host.files.remove(trialFlagPath(ports.paths.stateDir, trial.to.slot));
  ports.openGate();
  const gateB = await run.step(UPGRADE_STEPS.gateB, () => waitForKubernetesHealthGate(context, document));
  return gateB.ok ? markGood() : gateB;
}

async function prepareForK0s(
  context: TrialContext,
  node: AppliedDocumentAndBaseline,
): Promise<Result<unknown, AppError>> {
  const { ports, trial, run } = context;
  writeTrialRecord(ports.state, { ...trial, reached: trial.reached ?? "gate-a" });
  const passed = await run.step(UPGRADE_STEPS.gateA, () => waitForPreStartHealthGate(context, node.document));
  if (!passed.ok) return passed;
  run.report(undefined);
  writeTrialRecord(ports.state, { ...trial, reached: "render" });
  // Record the k0s version in the baseline. That keeps an older k0s away from the datastore even when the newer one
  // cannot be asked for its version.
  const baseline = { ...node.baseline, k0sVersion: trial.to.release.k0sVersion };
  const rendered = await rerenderOnTrialBoot(ports, run, { ...node, baseline });
  return rendered.ok && trial.converts === "sqlite" ? createDatastoreColdCopy(ports.host, trial.operation) : rendered;
}
