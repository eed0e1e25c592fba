/** The end of a trial whose slot is marked good. */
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

/** `trouble`: the slot had to be marked good before gate B, which it then did not pass. */
export async function stay(ports: NodePorts, trial: Trial, run: Run, trouble: AppError | undefined): Promise<void> {
  const { host, paths, state } = ports;
  const { from, to, isRollback } = trial;
  await dropColdCopy(host, trial.operation);
  await emptyInbox(ports);
  const kept = { ...withoutFailure(readReleases(state, to), to.release), good: to.slot, isStaged: false };
  const isGivenUp = isRollback || lt(to.release.version, from.release.version);
  const reason = `it was left by a ${isRollback ? "rollback" : "downgrade"}`;
  const left = { release: from.release, atMs: host.clock.nowMs(), reason };
  const message = `release ${to.release.version} ${trouble === undefined ? "is marked good" : `has to stay, although ${trouble.message}`}`;
  const outcome: Outcome = trouble === undefined ? { phase: "succeeded" } : { phase: "failed", failureReason: message };
  state.transaction(() => {
    writeReleases(state, isGivenUp ? withFailure(kept, left) : kept);
    state.meta.remove("trial");
    run.end(outcome, { kind: "upgraded", severity: trouble === undefined ? "info" : "error", message });
  });
  await host.files.remove(trialFlag(paths.stateDir, to.slot));
}

/** At the daemon's start. A trial whose slot is good before gate B takes its flag away, and no unit goes on with it after a restart. */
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
