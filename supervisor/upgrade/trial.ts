/**
 * The new release's share: one boot in which it passes two gates and marks its slot good. Going back needs nothing of it. GRUB
 * has cleared the trial already, so any restart boots the old slot: ours, a panic's, the watchdog's, a power cut's.
 */
import { renderOnTrial } from "../../apply/rerender/rerender.ts";
import { bootState } from "../../boot/run-bootstate.ts";
import type { Document } from "../../config/document.ts";
import { unitOf } from "../../k0s/argv.ts";
import { readLastError, readStatus, service } from "../../k0s/service/control.ts";
import { type AppError, fail, formatError } from "../../kit/app-error.ts";
import { ok, type Result } from "../../kit/result.ts";
import { tool } from "../../disks/tool.ts";
import { type Run, takeOver } from "../../state/runner.ts";
import { makeColdCopy } from "./cold-copy.ts";
import { clusterLacks, groundLacks } from "./judge.ts";
import { readCluster, readGround } from "./look.ts";
import type { NodePorts } from "./model.ts";
import { readTrial, runs, type Trial, trialFlag, writeTrial } from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { type InService, readInService } from "./standing.ts";
import { stay } from "./stay.ts";
import { STEPS } from "./steps.ts";

const PAUSE_MS = { least: 500, most: 5_000 } as const;
/** Right after a boot the cluster still says of Node and pods what it heard before; within a minute it knows better. */
const STEADY_MS = 60_000;
/** A unit that ended so often since this boot loops. */
const LOOP_RESTARTS = 5;
const API_UNIT = "corium-apid.service";
/** The code of a failure that is not the release's. */
const OUTSIDE = "outside";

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
  const passed = await run.step(STEPS.gateA, () => passGate(trying, "A", 0, () => lookAtGround(trying, node.document)));
  if (!passed.ok) return passed;
  run.report(undefined);
  writeTrial(ports.state, { ...trial, reached: "render" });
  // Recorded where k0s can't be asked for its version: an older one is kept from the datastore by it.
  const baseline = { ...node.baseline, k0sVersion: trial.to.release.k0sVersion };
  const rendered = await renderOnTrial(ports, run, { ...node, baseline });
  return rendered.ok && trial.converts === "sqlite" ? makeColdCopy(ports.host, trial.operation) : rendered;
}

type Lacks = Result<readonly string[], AppError>;

async function lookAtGround({ ports, trial }: Trying, document: Document): Promise<Lacks> {
  const { systemd } = ports.host;
  const daemon = await systemd.status(API_UNIT);
  if (daemon.ok && daemon.value.restarts >= LOOP_RESTARTS) {
    const said = await systemd.journalTail(API_UNIT, 40);
    const last = said.ok ? said.value.findLast((line) => /^corium( serve)?: /.test(line)) : undefined;
    return fail("daemon-loops", `the API ends and is started again and again${last === undefined ? "" : `: ${last}`}`);
  }
  // Even where the document turns the API off, its start puts back what a power cut left.
  if (daemon.ok && daemon.value.activeState === "activating") return ok(["the API is starting"]);
  const ground = await readGround(ports, document);
  return ok(ground.ok ? groundLacks(trial.before.ground, ground.value) : [ground.error.message]);
}

async function passGateB(trying: Trying, document: Document): Promise<Result<void, AppError>> {
  const { ports, trial } = trying;
  const { host } = ports;
  const unit = unitOf(document);
  const passed = await passGate(trying, "B", STEADY_MS, async () => {
    const k0s = await host.systemd.status(service(unit));
    if (k0s.ok && k0s.value.restarts >= LOOP_RESTARTS && trial.before.cluster.silence === undefined) {
      const said = await readLastError(host, unit);
      return fail("k0s-loops", `k0s ends and is started again and again${said === undefined ? "" : `: ${said}`}`);
    }
    const ground = await lookAtGround(trying, document);
    if (!ground.ok) return ground;
    return ok([...ground.value, ...clusterLacks(trial.before.cluster, await readCluster(ports, document))]);
  });
  if (passed.ok || passed.error.code !== "timeout") return passed;
  // A worker that runs and finds no controller says nothing about its release.
  const [status, ground] = [await readStatus(host), await lookAtGround(trying, document)];
  const isCutOff = status.ok && status.value.role === "worker" && status.value.isConnected !== true;
  return isCutOff && ground.ok && ground.value.length === 0 ? fail(OUTSIDE, passed.error.message) : passed;
}

/** Passed when nothing has lacked for `steadyMs`. The time to settle counts from the boot, and ends only a look that finds a lack. */
async function passGate(
  { ports, trial, run }: Trying,
  gate: "A" | "B",
  steadyMs: number,
  look: () => Promise<Lacks>,
): Promise<Result<void, AppError>> {
  const { clock } = ports.host;
  let sinceMs: number | undefined;
  const beganMs = clock.monotonicMs();
  for (;;) {
    const lookedMs = clock.monotonicMs();
    const lacks = await look();
    if (!lacks.ok) return lacks;
    const nowMs = clock.monotonicMs();
    const what = lacks.value.join("; ");
    sinceMs = what === "" ? (sinceMs ?? nowMs) : undefined;
    if (sinceMs !== undefined && nowMs - sinceMs >= steadyMs) return ok(undefined);
    if (what !== "" && nowMs >= trial.settleMs) {
      return fail("timeout", `gate ${gate} was not passed within ${trial.settleMs / 1000} s of the boot: ${what}`);
    }
    run.report(`gate ${gate}: ${what === "" ? `all is as before, and has to stay so for ${steadyMs / 1000} s` : what}`);
    // What lacks is mostly there in a moment; but looking takes no more than a quarter of a slow machine's time.
    const eagerMs = Math.max(PAUSE_MS.least, 3 * (nowMs - lookedMs), (nowMs - beganMs) / 10);
    await clock.sleep(Math.min(PAUSE_MS.most, sinceMs === undefined ? eagerMs : sinceMs + steadyMs - nowMs));
  }
}
