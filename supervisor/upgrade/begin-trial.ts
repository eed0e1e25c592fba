/** The old release's share of an upgrade or a rollback: backup, snapshot, record, one boot of the other slot. */
import { bootState } from "../../boot/run-bootstate.ts";
import { judgeRelease } from "../../lib/bundle/judge.ts";
import type { TrialBody } from "../../api/upgrade.ts";
import { waitForHelm } from "../../k0s/charts/ask.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { tool } from "../../disks/tool.ts";
import { beginRun, type Run } from "../../state/runner.ts";
import { backUpFirst, checkBackup } from "./backup-first.ts";
import { readGround, recordCluster } from "./look.ts";
import { type Asking, SETTLE_SECONDS, type Started, type UpgradePorts } from "./model.ts";
import { convertedBy, planUpgrade } from "./plan.ts";
import { type Side, type Trial, trialFlag, writeTrial } from "./records.ts";
import { checkSlotHolds } from "./slots.ts";
import { takeSnapshot } from "./snapshot.ts";
import { busy, datastoreK0sOf, type NodeSlots, readNodeSlots } from "./standing.ts";
import { ALL_STEPS, STEPS } from "./steps.ts";
import { comeBack } from "./way-back.ts";

/** The answer leaves first. */
const ANSWER_FIRST_MS = 1_000;
const AGAIN_MS = 10_000;

type Course = Pick<Trial, "isRollback" | "from" | "to" | "settleMs">;

export async function beginTrial(
  ports: UpgradePorts,
  request: TrialBody & Asking,
  isRollback: boolean,
): Promise<Started> {
  const node = await readNodeSlots(ports);
  if (!node.ok) return node;
  const sides = sidesOf(node.value, isRollback);
  if (!sides.ok) return sides;
  const { from, to } = sides.value;
  const holds = await checkSlotHolds(ports, to.slot, to.release);
  if (!holds.ok) return holds;
  const plan = planUpgrade({ document: node.value.document, from: from.release, to: to.release });
  // Before the backup is looked at: cctl makes its key only when the operator has agreed to the plan.
  if (request.isDryRun) return ok({ plan, ended: Promise.resolve() });
  const isBackedUp = plan.backupFolder !== undefined && request.skipBackup !== true;
  const ready = isBackedUp ? await checkBackup(ports, request) : ok(undefined);
  if (!ready.ok) return ready;
  const run = beginRun(ports, "upgrade", request.requester, isBackedUp ? [STEPS.backup, ...ALL_STEPS] : ALL_STEPS);
  if (!run.ok) return busy(run.error);
  const course = { isRollback, from, to, settleMs: (request.settleSeconds ?? SETTLE_SECONDS.usual) * 1000 };
  const go = async (): Promise<void> => {
    const backUp = () => backUpFirst(ports, node.value, request, run.value);
    const releases = isBackedUp ? await run.value.step(STEPS.backup, backUp) : ok(node.value.releases);
    if (!releases.ok) return failed(run.value, releases.error);
    return leave(ports, { ...node.value, releases: releases.value }, course, run.value);
  };
  return ok({ plan, operation: run.value.id, ended: go() });
}

const failed = (run: Run, error: AppError): void =>
  run.fail(formatError(error), { kind: "upgrade-failed", severity: "error", message: error.message });

function sidesOf(node: NodeSlots, isRollback: boolean): Result<{ readonly from: Side; readonly to: Side }, AppError> {
  const { releases, other } = node;
  const running = releases.slots[releases.good];
  if (running === undefined || other.release === undefined || releases.isStaged === isRollback) {
    return isRollback
      ? fail("no-previous", "the other slot holds no previous release to go back to", {
          hint: "an older bundle is taken with `cctl upgrade NODE FILE --allow-downgrade`",
        })
      : fail("not-staged", "no release is staged", { hint: "cctl upgrade NODE FILE" });
  }
  // Consent was given when it was staged, or is the rollback itself; what no consent changes is asked again.
  const consent = { kubernetes: true, allowDowngrade: true };
  const fits = judgeRelease({
    running,
    offered: other.release,
    datastoreK0s: datastoreK0sOf(node),
    failed: [],
    consent,
  });
  if (!fits.ok) return fits;
  return ok({ from: { slot: releases.good, release: running }, to: { slot: other.slot, release: other.release } });
}

async function leave(ports: UpgradePorts, node: NodeSlots, course: Course, run: Run): Promise<void> {
  const { host, state, boot } = ports;
  const answeredAtMs = host.clock.monotonicMs() + ANSWER_FIRST_MS;
  const recorded = await run.step(STEPS.snapshot, async () => {
    if (node.document.role !== "worker") await waitForHelm({ host, report: run.report });
    return record(ports, node, course, run.id);
  });
  if (!recorded.ok) return failed(run, recorded.error);
  const { slot, release } = course.to;
  const armed = await run.step(STEPS.arm, () => bootState(host, boot, { kind: "set-primary", slot }));
  if (armed.ok) {
    const message = `restarting into release ${release.version}, on trial`;
    run.onStep(STEPS.reboot, "running");
    run.report(message);
    state.events.add({ atMs: host.clock.nowMs(), kind: "upgrade-trial", severity: "info", message });
    await host.clock.sleep(Math.max(0, answeredAtMs - host.clock.monotonicMs()));
  }
  const left = armed.ok ? await tool(host, ["systemctl", "--no-block", "reboot"]) : armed;
  if (left.ok) return;
  const trial = { ...recorded.value, verdict: { reason: left.error.message, isBlameless: true } };
  writeTrial(state, trial);
  // The slot may be armed, and nobody else would end the operation.
  while (!(await comeBack(ports, trial)).ok) await host.clock.sleep(AGAIN_MS);
}

/** The flag before the record, and both before the slot is armed: a slot that boots on trial is always watched. */
async function record(
  ports: UpgradePorts,
  node: NodeSlots,
  course: Course,
  operation: string,
): Promise<Result<Trial, AppError>> {
  const { host, paths, state } = ports;
  const { document } = node;
  const ground = await readGround(ports, document);
  if (!ground.ok) return ground;
  const before = { ground: ground.value, cluster: await recordCluster(ports, document) };
  const snapshot = await takeSnapshot(ports, node);
  if (!snapshot.ok) return snapshot;
  const flagged = await host.files.write(trialFlag(paths.stateDir, course.to.slot), "", { mode: 0o600 });
  if (!flagged.ok) return flagged;
  const converts = convertedBy(document, course.from.release, course.to.release);
  const trial: Trial = {
    ...course,
    operation,
    askedIn: state.bootId,
    before,
    snapshot: snapshot.value,
    ...(converts && { converts }),
  };
  writeTrial(state, trial);
  return ok(trial);
}
