/** Polls the node until it passes a gate of a trial or runs out of time. Slots and the boot loader play no part here. */
import type { Document } from "../../config/document.ts";
import { unitOf } from "../../k0s/argv.ts";
import { askReadiness } from "../../k0s/membership/ask.ts";
import { readLastError, readStatus, service } from "../../k0s/service/control.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Run } from "../../state/runner.ts";
import { kubeletOf } from "../node/first-start.ts";
import { clusterLacks, groundLacks } from "./judge.ts";
import { bootTimeMs, type Looking, readCluster, readGround } from "./look.ts";
import type { Trial } from "./records.ts";
import { inferPods } from "./workload.ts";

const PAUSE_MS = { least: 500, most: 5_000 } as const;
/** A kubelet or a pod that starts and then dies shows within this time. */
const STEADY_MS = 60_000;
/** A unit that ended so often since this boot loops. */
const LOOP_RESTARTS = 5;
const API_UNIT = "corium-apid.service";
/** The code of a failure that is not the release's. */
export const OUTSIDE = "outside";

export interface GateContext {
  readonly ports: Looking;
  readonly trial: Pick<Trial, "operation" | "before" | "settleMs">;
  readonly run: Pick<Run, "report">;
}

type Lacks = Result<readonly string[], AppError>;

async function lookAtGround({ ports, trial }: GateContext, document: Document): Promise<Lacks> {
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

/** Waits until the API, the network and the disks are as before. */
export const passGateA = (context: GateContext, document: Document): Promise<Result<void, AppError>> =>
  passGate(context, "A", 0, () => lookAtGround(context, document));

/** Returns a function that compares Kubernetes on this node with the trial's record. */
function createClusterCheck({ ports, trial }: GateContext, document: Document): () => Promise<readonly string[]> {
  const { host, state } = ports;
  let before = trial.before.cluster;
  let bootedAtMs = bootTimeMs(host.clock);
  return async () => {
    const now = await readCluster(ports, document);
    // A time server may set the clock forward after containers have started, which must not date them before the boot.
    bootedAtMs = Math.min(bootedAtMs, bootTimeMs(host.clock));
    if (before.pods === undefined && before.waitingPods && before.notReady === undefined && now.pods) {
      const askedAtMs = state.operations.get(trial.operation)?.createdAtMs ?? bootedAtMs;
      before = { ...before, pods: inferPods(now.pods, before.waitingPods, askedAtMs) };
    }
    return clusterLacks(before, now, bootedAtMs);
  };
}

/** Waits until k0s, the Node and its pods are as before, and have stayed so for `steadyMs`. */
export async function passGateB(
  context: GateContext,
  document: Document,
  steadyMs = STEADY_MS,
): Promise<Result<void, AppError>> {
  const { ports, trial } = context;
  const { host } = ports;
  const unit = unitOf(document);
  const checkCluster = createClusterCheck(context, document);
  const passed = await passGate(context, "B", steadyMs, async () => {
    const k0s = await host.systemd.status(service(unit));
    if (k0s.ok && k0s.value.restarts >= LOOP_RESTARTS && trial.before.cluster.silence === undefined) {
      const said = await readLastError(host, unit);
      return fail("k0s-loops", `k0s ends and is started again and again${said === undefined ? "" : `: ${said}`}`);
    }
    const ground = await lookAtGround(context, document);
    if (!ground.ok) return ground;
    return ok([...ground.value, ...(await checkCluster())]);
  });
  if (passed.ok || passed.error.code !== "timeout") return passed;
  // A worker that runs and finds no controller says nothing about its release.
  const [isOutside, ground] = [await isCutOff(ports, document), await lookAtGround(context, document)];
  return isOutside && ground.ok && ground.value.length === 0 ? fail(OUTSIDE, passed.error.message) : passed;
}

async function isCutOff({ host, state }: Looking, { role }: Document): Promise<boolean> {
  const status = await readStatus(host);
  if (!status.ok || status.value.role !== "worker" || status.value.isConnected === true) return false;
  // k0s may connect through the node-local load balancer, which is a pod: a dead kubelet cuts it off too. This request is direct.
  const node = kubeletOf(state, role)?.name;
  return node === undefined || (await askReadiness(host, node, state.bootId))?.isReady === undefined;
}

/** Passed when nothing has lacked for `steadyMs`. The time to settle counts from the boot, and ends only a look that finds a lack. */
async function passGate(
  { ports, trial, run }: GateContext,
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
