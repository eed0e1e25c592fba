/**
 * Polls the node during a trial boot until it passes a health gate or times out. This file does not deal with slots or
 * the bootloader.
 */
import { pathExists } from "../../lib/wait/device.ts";
import { CLOCK_SUSPECT_PATH, SUSPECT_CLOCK_WAIT_MS } from "../node/clock-problem.ts";
import type { Document } from "../../config/document.ts";
import { k0sUnitNameOf } from "../../k0s/argv.ts";
import { readK0sExitReason, k0sServiceName } from "../../k0s/service/control.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { OperationHandle } from "../../state/runner.ts";
import { isAuditJournalLine } from "../logs/audit-line.ts";
import { findKubernetesRegressions, findPreStartRegressions } from "./regressions.ts";
import {
  computeBootTimeMs,
  type HealthInspectionDependencies,
  readNodeKubernetesSnapshot,
  readPreStartHealth,
} from "./inspect.ts";
import type { TrialBootRecord } from "./records.ts";

const PAUSE_MS = { least: 500, most: 5_000 } as const;
/** A kubelet or pod that starts and then crashes does so within this time. */
const STEADY_MS = 60_000;
/** A unit that has restarted this many times since boot is considered to be crash-looping. */
const LOOP_RESTARTS = 5;
const API_UNIT = "corium-apid.service";

export interface TrialGateContext {
  readonly ports: HealthInspectionDependencies;
  readonly trial: Pick<TrialBootRecord, "operation" | "before" | "settleMs">;
  readonly run: Pick<OperationHandle, "report">;
}

type Regressions = Result<readonly string[], AppError>;

async function checkPreStartHealth({ ports, trial }: TrialGateContext, document: Document): Promise<Regressions> {
  const { systemd } = ports.host;
  const daemon = await systemd.status(API_UNIT);
  if (daemon.ok && daemon.value.restarts >= LOOP_RESTARTS) {
    const logOutput = await systemd.journalTail(API_UNIT, 40);
    const last = logOutput.ok
      ? logOutput.value.findLast((line) => /^corium( serve)?: /.test(line) && !isAuditJournalLine(line))
      : undefined;
    return fail("daemon-loops", `the API daemon is crash-looping${last === undefined ? "" : `: ${last}`}`);
  }
  // Wait for the daemon even if the document disables the API, because its startup recovers from a power loss.
  if (daemon.ok && daemon.value.activeState === "activating") return ok(["the API is starting"]);
  const preStart = await readPreStartHealth(ports, document);
  return ok(preStart.ok ? findPreStartRegressions(trial.before.ground, preStart.value) : [preStart.error.message]);
}

/** Gate A: waits until the API, the network and the disks are as healthy as before the upgrade. */
export const waitForPreStartHealthGate = (
  context: TrialGateContext,
  document: Document,
): Promise<Result<void, AppError>> => waitForGate(context, "A", 0, () => checkPreStartHealth(context, document));

/** Returns a function that compares Kubernetes on this node with the trial's record. */
function createClusterCheck({ ports, trial }: TrialGateContext, document: Document): () => Promise<readonly string[]> {
  const { host } = ports;
  let bootedAtMs = computeBootTimeMs(host.clock);
  return async () => {
    const now = await readNodeKubernetesSnapshot(ports, document);
    // NTP may step the clock forward after containers have started. Keep the earliest boot time so that they do not
    // appear to predate the boot.
    bootedAtMs = Math.min(bootedAtMs, computeBootTimeMs(host.clock));
    return findKubernetesRegressions(trial.before.cluster, now, bootedAtMs);
  };
}

/**
 * Gate B: waits until k0s, the Node and its pods are as healthy as before the upgrade and have stayed so for
 * `steadyMs`.
 */
export async function waitForKubernetesHealthGate(
  context: TrialGateContext,
  document: Document,
  steadyMs = STEADY_MS,
): Promise<Result<void, AppError>> {
  const { ports, trial } = context;
  const { host } = ports;
  const unit = k0sUnitNameOf(document);
  const checkCluster = createClusterCheck(context, document);
  return waitForGate(context, "B", steadyMs, async () => {
    const k0s = await host.systemd.status(k0sServiceName(unit));
    if (k0s.ok && k0s.value.restarts >= LOOP_RESTARTS && trial.before.cluster.silence === undefined) {
      const logOutput = await readK0sExitReason(host, unit);
      return fail("k0s-loops", `k0s is crash-looping${logOutput === undefined ? "" : `: ${logOutput}`}`);
    }
    const preStart = await checkPreStartHealth(context, document);
    if (!preStart.ok) return preStart;
    return ok([...preStart.value, ...(await checkCluster())]);
  });
}

/**
 * Passes once no regression has been found for `steadyMs`. The settle timeout counts from boot and applies only to a
 * check that finds a regression.
 */
async function waitForGate(
  { ports, trial, run }: TrialGateContext,
  gate: "A" | "B",
  steadyMs: number,
  check: () => Promise<Regressions>,
): Promise<Result<void, AppError>> {
  const { clock } = ports.host;
  let healthySinceMs: number | undefined;
  const startedMs = clock.monotonicMs();
  for (;;) {
    const checkStartedMs = clock.monotonicMs();
    const regressions = await check();
    if (!regressions.ok) return regressions;
    const nowMs = clock.monotonicMs();
    const summary = regressions.value.join("; ");
    healthySinceMs = summary === "" ? (healthySinceMs ?? nowMs) : undefined;
    if (healthySinceMs !== undefined && nowMs - healthySinceMs >= steadyMs) return ok(undefined);
    if (summary !== "" && nowMs >= trial.settleMs) {
      const isHeldBack = gate === "B" && (await pathExists(ports.host, CLOCK_SUSPECT_PATH));
      const deadlineMs = trial.settleMs + (isHeldBack ? SUSPECT_CLOCK_WAIT_MS : 0);
      if (nowMs >= deadlineMs)
        return fail("timeout", `health gate ${gate} timed out ${deadlineMs / 1000} s after boot: ${summary}`);
    }
    run.report(
      `gate ${gate}: ${summary === "" ? `as healthy as before; must stay stable for ${steadyMs / 1000} s` : summary}`,
    );
    // Poll quickly, because most regressions clear within moments, but spend at most a quarter of a slow machine's time
    // on checks.
    const pauseMs = Math.max(PAUSE_MS.least, 3 * (nowMs - checkStartedMs), (nowMs - startedMs) / 10);
    await clock.sleep(
      Math.min(PAUSE_MS.most, healthySinceMs === undefined ? pauseMs : healthySinceMs + steadyMs - nowMs),
    );
  }
}
