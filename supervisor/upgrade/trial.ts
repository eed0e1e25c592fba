/**
 * The new release's share: one boot in which it passes two gates and marks its slot good. Going back needs nothing of it. GRUB
 * has cleared the trial already, so any restart boots the old slot: ours, a panic's, the watchdog's, a power cut's.
 */
import { renderOnTrial } from "../../apply/rerender/rerender.ts";
import { bootState } from "../../boot/run-bootstate.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { tool } from "../../disks/tool.ts";
import { type Run, takeOver } from "../../state/runner.ts";
import { makeColdCopy } from "./cold-copy.ts";
import { OUTSIDE, passGateA, passGateB } from "./gates.ts";
import type { NodePorts } from "./model.ts";
import { readTrial, runs, type Trial, trialFlag, writeTrial } from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { type InService, readInService } from "./standing.ts";
import { stay } from "./stay.ts";
import { STEPS } from "./steps.ts";

export interface TrialPorts extends NodePorts {
  /** Lets k0s start. */
  readonly openGate: () => void;
}

interface Trying {
  readonly ports: TrialPorts;
  readonly trial: Trial;
  readonly run: Run;
}

/** `going-back`: the machine is restarting, and k0s stays held. */
export async function carryOutTrial(ports: TrialPorts): Promise<"over" | "going-back"> {
  const { host, state, boot } = ports;
  const trial = readTrial(state);
  if (trial === undefined || !runs(ports, trial.to)) {
    if (boot.slot !== undefined) await host.files.remove(trialFlag(ports.paths.stateDir, boot.slot));
    return "over";
  }
  const trying = { ports, trial, run: takeOver(ports, trial.operation) };
  trying.run.onStep(STEPS.reboot, "done");
  const passed = await tryOut(trying);
  if (passed.ok || (await isKept(trying))) {
    ports.openGate();
    await stay(ports, trial, trying.run, passed.ok ? undefined : passed.error);
    return "over";
  }
  const verdict = { reason: formatError(passed.error), isBlameless: passed.error.code === OUTSIDE };
  writeTrial(state, { ...(readTrial(state) ?? trial), verdict });
  trying.run.report(`going back to ${trial.from.release.version}: ${passed.error.message}`);
  const left = await tool(host, ["systemctl", "--no-block", "reboot"]);
  // The unit restarts the machine when its program fails.
  if (!left.ok) throw new Error(formatError(left.error));
  return "going-back";
}

async function isKept({ ports, trial }: Trying): Promise<boolean> {
  // Also where this release can't read the ESP: it would restart into itself for ever.
  if (trial.converts === "etcd" && readTrial(ports.state)?.reached === "k0s") return true;
  const env = await readBootEnv(ports);
  return env.ok && env.value.good === trial.to.slot;
}

async function tryOut(trying: Trying): Promise<Result<unknown, AppError>> {
  const { ports, trial, run } = trying;
  const { host, state, boot } = ports;
  const markGood = () => run.step(STEPS.good, () => bootState(host, boot, { kind: "mark-good" }));
  const node = readInService(ports);
  if (!node.ok) return node;
  const { document } = node.value;
  // Power went after the slot was marked good: there is no way back to keep open.
  const isGood = await isKept(trying);
  if (!isGood) {
    const ready = await prepareForK0s(trying, node.value);
    if (!ready.ok) return ready;
    // The older k0s must never meet an etcd that the newer one has written, not after a power cut either.
    const kept = trial.converts === "etcd" ? await markGood() : ready;
    if (!kept.ok) return kept;
  }
  writeTrial(state, { ...trial, reached: "k0s" });
  // A restart would lead to this slot from here on: with the flag, a program that crashes would bring one after another.
  if (isGood || trial.converts === "etcd") await host.files.remove(trialFlag(ports.paths.stateDir, trial.to.slot));
  ports.openGate();
  const steady = await run.step(STEPS.gateB, () => passGateB(trying, document));
  return steady.ok ? markGood() : steady;
}

async function prepareForK0s(trying: Trying, node: InService): Promise<Result<unknown, AppError>> {
  const { ports, trial, run } = trying;
  writeTrial(ports.state, { ...trial, reached: trial.reached ?? "gate-a" });
  const passed = await run.step(STEPS.gateA, () => passGateA(trying, node.document));
  if (!passed.ok) return passed;
  run.report(undefined);
  writeTrial(ports.state, { ...trial, reached: "render" });
  // Recorded where k0s can't be asked for its version: an older one is kept from the datastore by it.
  const baseline = { ...node.baseline, k0sVersion: trial.to.release.k0sVersion };
  const rendered = await renderOnTrial(ports, run, { ...node, baseline });
  return rendered.ok && trial.converts === "sqlite" ? makeColdCopy(ports.host, trial.operation) : rendered;
}
