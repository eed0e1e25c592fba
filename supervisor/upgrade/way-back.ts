/** The old release finds that a trial did not end: at the daemon's start, before k0s. May be run again after a cut at any point. */
import { bootState } from "../../boot/run-bootstate.ts";
import type { AppError } from "../../kit/app-error.ts";
import { ok, type Result } from "../../kit/result.ts";
import { cutOff, takeOver } from "../../state/runner.ts";
import { returnToColdCopy, SET_ASIDE } from "./cold-copy.ts";
import type { NodePorts } from "./model.ts";
import {
  readReleases,
  readTrial,
  type Trial,
  trialFlag,
  withFailure,
  withSlot,
  writeReleases,
  writeTrial,
} from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { restoreSnapshot } from "./snapshot.ts";
import { readInService } from "./standing.ts";

type Judged = Trial & Required<Pick<Trial, "verdict">>;

const RESTARTS = "a panic, a hang or a power cut";

/** `error.code` is `NOT_MOUNTED` while a disk is missing that files go back to. */
export async function recoverTrial(ports: NodePorts): Promise<Result<void, AppError>> {
  const { state, boot } = ports;
  const trial = readTrial(state);
  const operation = cutOff(state).find(({ id }) => id === trial?.operation);
  if (trial === undefined || operation === undefined) return ok(undefined);
  const runs = ({ slot, release }: Trial["to"]): boolean => boot.slot === slot && boot.rootHash === release.digest;
  // The trial's own unit goes on with it.
  if (runs(trial.to)) return ok(undefined);
  if (!runs(trial.from)) {
    return end(ports, trial, "failed", "the system was renewed from the outside before the trial had ended");
  }
  const verdict = trial.verdict === undefined ? await findVerdict(ports, trial, operation.message) : ok(trial.verdict);
  if (!verdict.ok) return verdict;
  const judged = { ...trial, verdict: verdict.value };
  // What it rests on is about to be cleared.
  writeTrial(state, judged);
  return comeBack(ports, judged);
}

/** The verdict on a release that left none. `doing`: the last that its operation said. */
async function findVerdict(
  ports: NodePorts,
  { to, reached }: Trial,
  doing: string | undefined,
): Promise<Result<Judged["verdict"], AppError>> {
  const blamed = (reason: string) => ok({ reason, isBlameless: false });
  const note = await ports.host.files.readText(trialFlag(ports.paths.stateDir, to.slot));
  if (note.ok && note.value !== "") return blamed(note.value);
  if (reached !== undefined) {
    return blamed(`the machine restarted during the trial (${RESTARTS})${doing === undefined ? "" : `, at ${doing}`}`);
  }
  const env = await readBootEnv(ports);
  if (!env.ok) return env;
  if (env.value.tried !== to.slot) return ok({ reason: "the node stopped before that slot booted", isBlameless: true });
  return blamed(`it did not boot as far as its program: a root that was not found, ${RESTARTS}`);
}

export async function comeBack(ports: NodePorts, trial: Judged): Promise<Result<void, AppError>> {
  const { host, state, boot } = ports;
  const { from, to, reached, verdict } = trial;
  const env = await readBootEnv(ports);
  if (!env.ok) return env;
  // Somebody chose the old slot in the boot menu, for this one boot: the trial is finished by the slot that it was made good in.
  if (env.value.good === to.slot) return ok(undefined);
  if (reached === "render" || reached === "k0s") {
    const node = readInService(ports);
    const restored = node.ok ? await restoreSnapshot(ports, trial.snapshot, node.value) : node;
    const returned = restored.ok ? await returnToColdCopy(host, trial.operation) : restored;
    if (!returned.ok) return returned;
  }
  const disarmed = await bootState(host, boot, { kind: "set-primary", slot: from.slot });
  if (!disarmed.ok) return disarmed;
  if (!verdict.isBlameless) {
    const marked = await bootState(host, boot, { kind: "set-state", slot: to.slot, verdict: "bad" });
    if (!marked.ok) return marked;
    const failure = { release: to.release, atMs: host.clock.nowMs(), reason: verdict.reason };
    writeReleases(state, withFailure(withSlot(readReleases(state, from), to.slot, undefined), failure));
  }
  if (verdict.isBlameless && reached === undefined) {
    return end(ports, trial, "failed", `release ${to.release.version} was not tried: ${verdict.reason}`);
  }
  const lost =
    trial.converts === "sqlite" && reached === "k0s"
      ? `; what Kubernetes wrote during the trial is set aside in ${SET_ASIDE}`
      : "";
  const message = `back on ${from.release.version}, since ${to.release.version} failed its trial: ${verdict.reason}${lost}`;
  return end(ports, trial, "rolled-back", message);
}

function end(
  ports: NodePorts,
  trial: Trial,
  phase: "failed" | "rolled-back",
  message: string,
): Promise<Result<void, AppError>> {
  const { host, paths, state } = ports;
  const run = takeOver(ports, trial.operation);
  state.transaction(() => {
    for (const step of state.operations.get(run.id)?.steps ?? [])
      if (step.state === "running") run.onStep(step, "failed");
    state.meta.remove("trial");
    run.end({ phase, failureReason: message }, { kind: "upgrade-failed", severity: "error", message });
  });
  return host.files.remove(trialFlag(paths.stateDir, trial.to.slot));
}
