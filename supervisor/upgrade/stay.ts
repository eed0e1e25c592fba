/** Finishes a trial boot whose slot has been marked good. */
import { lt } from "semver";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { Outcome } from "../../state/operations.ts";
import { cutOff, type Run, takeOver } from "../../state/runner.ts";
import { dropColdCopy } from "./cold-copy.ts";
import { emptyInbox } from "./inbox.ts";
import type { NodePorts } from "./model.ts";
import {
  readReleases,
  readTrial,
  runs,
  type Trial,
  trialFlag,
  withFailure,
  withoutFailure,
  writeReleases,
} from "./records.ts";
import { STEPS } from "./steps.ts";

/** `gateFailure` is set if the slot had to be marked good before gate B and then failed that gate. */
export async function stay(ports: NodePorts, trial: Trial, run: Run, gateFailure: AppError | undefined): Promise<void> {
  const { host, paths, state } = ports;
  const { from, to, isRollback } = trial;
  await dropColdCopy(host, trial.operation);
  await emptyInbox(ports);
  const releases = { ...withoutFailure(readReleases(state, to), to.release), good: to.slot, isStaged: false };
  const isOldReleaseAbandoned = isRollback || lt(to.release.version, from.release.version);
  const reason = `it was left by a ${isRollback ? "rollback" : "downgrade"}`;
  const abandoned = { release: from.release, atMs: host.clock.nowMs(), reason };
  const message = `release ${to.release.version} ${gateFailure === undefined ? "is marked good" : `has to stay, although ${gateFailure.message}`}`;
  const outcome: Outcome =
    gateFailure === undefined ? { phase: "succeeded" } : { phase: "failed", failureReason: message };
  state.transaction(() => {
    writeReleases(state, isOldReleaseAbandoned ? withFailure(releases, abandoned) : releases);
    state.meta.remove("trial");
    run.end(outcome, { kind: "upgraded", severity: gateFailure === undefined ? "info" : "error", message });
  });
  await host.files.remove(trialFlag(paths.stateDir, to.slot));
}

/**
 * Runs at daemon startup. A trial whose slot is marked good before gate B removes its flag file, so no unit resumes it
 * after a reboot and it must be finished here.
 */
export async function endKeptTrial(ports: NodePorts): Promise<void> {
  const { host, paths, state } = ports;
  const trial = readTrial(state);
  if (trial?.reached !== "k0s" || !runs(ports, trial.to) || !cutOff(state).some(({ id }) => id === trial.operation))
    return;
  const flag = await host.files.stat(trialFlag(paths.stateDir, trial.to.slot));
  if (!flag.ok || flag.value !== null) return;
  const run = takeOver(ports, trial.operation);
  run.onStep(STEPS.gateB, "failed");
  await stay(
    ports,
    trial,
    run,
    appError("cut", "gate B was cut off by a crash of the trial's program, a panic, a hang or a power cut"),
  );
}
